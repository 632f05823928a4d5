//! cert-manager, with Pebble as its CA. Both run in the cluster's namespace, and resolve names by its DNS.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use portcullis_golang::{Module, Output, Program};
use portcullis_testkit::CertAndKey;
use serde_json::json;

use super::{Cluster, start::PROGRAMS};
use crate::{Error, programs};

/// `go.mod` has the version.
const MODULE: Module = Module::new("github.com/cert-manager/cert-manager", "", "auto");
/// The registry makes it from `programs/cert-manager`.
const SOLVER_IMAGE: &str = "quay.io/jetstack/cert-manager-acmesolver:test";
const PEBBLE_API: &str = "localhost:14000";
const PEBBLE_MANAGEMENT: &str = "localhost:15000";

impl Cluster {
    /// Starts both, and creates the Issuer `pebble`, which solves HTTP-01 through an IngressClass. Returns the file with the
    /// root of the certificates that it issues. The cluster needs DNS.
    ///
    /// # Errors
    /// If a program cannot be built or started.
    pub fn start_cert_manager(&mut self, namespace: &str, class: &str) -> Result<PathBuf, Error> {
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("cert-manager");
        let go_mod = fs::read_to_string(sources.join("go.mod")).map_err(Error::file(&sources))?;
        let crds = MODULE.as_required_by(&go_mod).folder()?.join("deploy/crds");
        programs::output(self.kubectl().args(["apply", "--server-side", "--filename"]).arg(crds))?;
        self.wait_for_crds()?;

        let output = Output::Package(".");
        let program =
            Program { sources, name: "cert-manager", toolchain: "auto", linker_flags: "-s -w", output };
        let link = self.folder.join(PROGRAMS).join("cert-manager");
        symlink(program.build()?, &link).map_err(Error::file(&link))?;
        let mut controller = self.command(link);
        self.run("cert-manager", controller.args(["controller", SOLVER_IMAGE]).env("NO_PROXY", "*"))?;

        let server = CertAndKey::self_signed(&["localhost"]);
        let root = self.start_pebble(&server)?;
        let acme = json!({
            "server": format!("https://{PEBBLE_API}/dir"), "caBundle": STANDARD.encode(&server.certificate),
            "privateKeySecretRef": {"name": "pebble"}, "solvers": [{"http01": {"ingress": {"ingressClassName": class}}}],
        });
        let metadata = json!({"namespace": namespace, "name": "pebble"});
        let issuer = json!({"apiVersion": "cert-manager.io/v1", "kind": "Issuer", "metadata": metadata, "spec": {"acme": acme}});
        self.apply(&issuer.to_string()).map(|()| root)
    }

    fn start_pebble(&mut self, server: &CertAndKey) -> Result<PathBuf, Error> {
        let [certificate, key, config, root] = ["crt", "key", "json", "root"]
            .map(|extension| self.folder.join("pebble").with_extension(extension));
        let settings = json!({"pebble": {
            "listenAddress": PEBBLE_API, "managementListenAddress": PEBBLE_MANAGEMENT, "certificate": certificate,
            "privateKey": key, "httpPort": 80, "tlsPort": 443, "keyAlgorithm": "ecdsa",
            "profiles": {"default": {"validityPeriod": 86_400}},
        }});
        for (path, text) in
            [(&certificate, &server.certificate), (&key, &server.key), (&config, &settings.to_string())]
        {
            fs::write(path, text).map_err(Error::file(path))?;
        }
        let mut pebble = self.command(portcullis_golang::pebble()?);
        pebble.arg("-config").arg(config).envs([("PEBBLE_VA_NOSLEEP", "1"), ("PEBBLE_WFE_NONCEREJECT", "0")]);
        self.run("pebble", &mut pebble)?;
        let mut fetch = self.command("curl");
        fetch.args([
            "--silent",
            "--fail",
            "--noproxy",
            "*",
            "--retry",
            "10",
            "--retry-connrefused",
            "--cacert",
        ]);
        fetch.arg(certificate).arg("--output").arg(&root).arg(format!("https://{PEBBLE_MANAGEMENT}/roots/0"));
        programs::output(&mut fetch).map(|_| root)
    }
}
