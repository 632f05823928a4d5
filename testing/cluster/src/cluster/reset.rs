//! Returning a cluster to an earlier state, so that the next test can reuse its control plane.

use std::{collections::BTreeSet, fs};

use super::Cluster;
use crate::{Error, programs};

/// The kinds that a reset deletes: cluster-scoped ones, and those that tests create in the namespace `default`.
/// Everything in other namespaces is deleted with its namespace. Categories such as `gateway-api` cannot be used,
/// because kubectl expands them from a discovery cache that may be left from another cluster.
const KINDS: &str = "namespaces,customresourcedefinitions,clusterroles,clusterrolebindings,clustertrustbundles,\
                     gatewayclasses,gateways,listenersets,httproutes,grpcroutes,tlsroutes,tcproutes,udproutes,ingressclasses,\
                     referencegrants,backendtlspolicies,deployments,pods,services,endpointslices,configmaps,secrets";

/// The objects and processes that a cluster had at one time.
#[derive(Debug)]
pub struct Baseline {
    objects: BTreeSet<String>,
    processes: BTreeSet<String>,
}

impl Cluster {
    /// Records the current state for [`Self::reset`]. The Gateway API CRDs must be installed.
    ///
    /// # Errors
    /// If the objects cannot be listed.
    pub fn baseline(&self) -> Result<Baseline, Error> {
        let processes = self.components.iter().map(|component| component.name.clone()).collect();
        Ok(Baseline { objects: self.object_names()?, processes })
    }

    /// Kills the processes and deletes the objects that were added since `baseline`, and waits until they are gone.
    ///
    /// The logs of those processes are deleted; the audit log is kept. Changes to objects and processes that are
    /// part of the baseline are not undone.
    ///
    /// # Errors
    /// If an object still exists after a minute.
    pub fn reset(&mut self, baseline: &Baseline) -> Result<(), Error> {
        let added = self.components.extract_if(.., |component| !baseline.processes.contains(&component.name));
        for mut component in added {
            component.kill();
            fs::remove_file(&component.log).map_err(Error::file(&component.log))?;
        }
        let objects = self.object_names()?;
        for class in objects.difference(&baseline.objects).filter(|name| name.starts_with("gatewayclass.")) {
            self.delete_class(class)?;
        }
        // CRDs go last, so that the set of kinds does not change while the namespaces are emptied.
        let (crds, others): (Vec<_>, Vec<_>) = objects
            .difference(&baseline.objects)
            .partition(|name| name.starts_with("customresourcedefinition"));
        for names in [others, crds].iter().filter(|names| !names.is_empty()) {
            let delete = ["delete", "--namespace=default", "--ignore-not-found", "--timeout=60s"];
            programs::output(self.kubectl().args(delete).args(names))?;
        }
        Ok(())
    }

    /// Deletes a class whose controller may be gone, and with it whoever would remove its finalizer.
    fn delete_class(&self, class: &str) -> Result<(), Error> {
        programs::output(self.kubectl().args(["delete", class, "--ignore-not-found", "--wait=false"]))?;
        let patch = ["patch", class, "--type=merge", r#"--patch={"metadata": {"finalizers": null}}"#];
        // It fails if the class had no finalizer and is gone.
        let _ = programs::output(self.kubectl().args(patch));
        Ok(())
    }

    fn object_names(&self) -> Result<BTreeSet<String>, Error> {
        let names =
            programs::output(self.kubectl().args(["get", KINDS, "--namespace=default", "--output=name"]))?;
        Ok(names.lines().map(str::to_owned).collect())
    }
}
