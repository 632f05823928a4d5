//! The schemas of pod volumes.

use super::{
    boolean,
    containers::{field_ref, resource_field_ref},
    empty_object, int32, int64, list, map,
    pods::local_object_ref,
    quantity,
    scaling::label_selector,
    shapes, text,
};

// Each `name { field: schema, .. }` defines a function `name()` that returns the schema of a Kubernetes object.
// `field!` is required, and `=> value` is a default. Kubernetes types with the same fields share one definition.
shapes! {
    aws_elastic_block_store { fsType: text(), partition: int32(), readOnly: boolean(), volumeID!: text() }
    azure_disk {
        cachingMode: text(), diskName!: text(), diskURI!: text(), fsType: text() => "ext4", kind: text(),
        readOnly: boolean() => false,
    }
    azure_file { readOnly: boolean(), secretName!: text(), shareName!: text() }
    ceph_fs {
        monitors!: list(text()), path: text(), readOnly: boolean(), secretFile: text(),
        secretRef: local_object_ref(), user: text(),
    }
    cinder { fsType: text(), readOnly: boolean(), secretRef: local_object_ref(), volumeID!: text() }
    key_to_path { key!: text(), mode: int32(), path!: text(), user: int64() }
    config_map_volume {
        defaultMode: int32(), defaultUser: int64(), items: list(key_to_path()), name: text() => "",
        optional: boolean(),
    }
    csi {
        driver!: text(), fsType: text(), nodePublishSecretRef: local_object_ref(), readOnly: boolean(),
        volumeAttributes: map(text()),
    }
    downward_api_file {
        fieldRef: field_ref(), mode: int32(), path!: text(), resourceFieldRef: resource_field_ref(),
        user: int64(),
    }
    downward_api_volume { defaultMode: int32(), defaultUser: int64(), items: list(downward_api_file()) }
    empty_dir { medium: text(), mode: int32(), sizeLimit: quantity() }
    typed_local_object_ref { apiGroup: text(), kind!: text(), name!: text() }
    typed_object_ref { apiGroup: text(), kind!: text(), name!: text(), namespace: text() }
    claim_resources { limits: map(quantity()), requests: map(quantity()) }
    claim_spec {
        accessModes: list(text()), dataSource: typed_local_object_ref(), dataSourceRef: typed_object_ref(),
        resources: claim_resources(), selector: label_selector(), storageClassName: text(),
        volumeAttributesClassName: text(), volumeMode: text(), volumeName: text(),
    }
    claim_template { metadata: empty_object(), spec!: claim_spec() }
    ephemeral { volumeClaimTemplate: claim_template() }
    fibre_channel {
        fsType: text(), lun: int32(), readOnly: boolean(), targetWWNs: list(text()), wwids: list(text()),
    }
    flex_volume {
        driver!: text(), fsType: text(), options: map(text()), readOnly: boolean(),
        secretRef: local_object_ref(),
    }
    flocker { datasetName: text(), datasetUUID: text() }
    gce_persistent_disk { fsType: text(), partition: int32(), pdName!: text(), readOnly: boolean() }
    git_repo { directory: text(), repository!: text(), revision: text() }
    glusterfs { endpoints!: text(), path!: text(), readOnly: boolean() }
    host_path { path!: text(), type: text() }
    image_volume { pullPolicy: text(), reference: text() }
    iscsi {
        chapAuthDiscovery: boolean(), chapAuthSession: boolean(), fsType: text(), initiatorName: text(),
        iqn!: text(), iscsiInterface: text() => "default", lun!: int32(), portals: list(text()),
        readOnly: boolean(), secretRef: local_object_ref(), targetPortal!: text(),
    }
    nfs { path!: text(), readOnly: boolean(), server!: text() }
    claim { claimName!: text(), readOnly: boolean() }
    photon_persistent_disk { fsType: text(), pdID!: text() }
    portworx { fsType: text(), readOnly: boolean(), volumeID!: text() }
    cluster_trust_bundle_projection {
        labelSelector: label_selector(), name: text(), optional: boolean(), path!: text(),
        signerName: text(), user: int64(),
    }
    config_map_projection { items: list(key_to_path()), name: text() => "", optional: boolean() }
    downward_api_projection { items: list(downward_api_file()) }
    pod_certificate_projection {
        certificateChainPath: text(), credentialBundlePath: text(), keyPath: text(), keyType!: text(),
        maxExpirationSeconds: int32(), signerName!: text(), user: int64(), userAnnotations: map(text()),
    }
    service_account_token_projection {
        audience: text(), expirationSeconds: int64(), path!: text(), user: int64(),
    }
    volume_projection {
        clusterTrustBundle: cluster_trust_bundle_projection(), configMap: config_map_projection(),
        downwardAPI: downward_api_projection(), podCertificate: pod_certificate_projection(),
        secret: config_map_projection(), serviceAccountToken: service_account_token_projection(),
    }
    projected { defaultMode: int32(), defaultUser: int64(), sources: list(volume_projection()) }
    quobyte {
        group: text(), readOnly: boolean(), registry!: text(), tenant: text(), user: text(), volume!: text(),
    }
    rbd {
        fsType: text(), image!: text(), keyring: text() => "/etc/ceph/keyring", monitors!: list(text()),
        pool: text() => "rbd", readOnly: boolean(), secretRef: local_object_ref(), user: text() => "admin",
    }
    scale_io {
        fsType: text() => "xfs", gateway!: text(), protectionDomain: text(), readOnly: boolean(),
        secretRef!: local_object_ref(), sslEnabled: boolean(), storageMode: text() => "ThinProvisioned",
        storagePool: text(), system!: text(), volumeName: text(),
    }
    secret_volume {
        defaultMode: int32(), defaultUser: int64(), items: list(key_to_path()), optional: boolean(),
        secretName: text(),
    }
    storage_os {
        fsType: text(), readOnly: boolean(), secretRef: local_object_ref(), volumeName: text(),
        volumeNamespace: text(),
    }
    vsphere { fsType: text(), storagePolicyID: text(), storagePolicyName: text(), volumePath!: text() }
    volume {
        awsElasticBlockStore: aws_elastic_block_store(), azureDisk: azure_disk(), azureFile: azure_file(),
        cephfs: ceph_fs(), cinder: cinder(), configMap: config_map_volume(), csi: csi(),
        downwardAPI: downward_api_volume(), emptyDir: empty_dir(), ephemeral: ephemeral(),
        fc: fibre_channel(), flexVolume: flex_volume(), flocker: flocker(),
        gcePersistentDisk: gce_persistent_disk(), gitRepo: git_repo(), glusterfs: glusterfs(),
        hostPath: host_path(), image: image_volume(), iscsi: iscsi(), name!: text(), nfs: nfs(),
        persistentVolumeClaim: claim(), photonPersistentDisk: photon_persistent_disk(),
        portworxVolume: portworx(), projected: projected(), quobyte: quobyte(), rbd: rbd(),
        scaleIO: scale_io(), secret: secret_volume(), storageos: storage_os(), vsphereVolume: vsphere(),
    }
}
