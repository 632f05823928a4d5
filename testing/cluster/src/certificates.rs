//! The keys and certificates generated for each cluster.

use std::{
    fs::{self, File},
    io::Read,
    path::Path,
};

use portcullis_testkit::{CertAndKey, CertificateBuilder, TestCa};

use crate::{Error, network::Network};

/// Writes `ca.crt` into a folder, and a `.crt` and a `.key` for each of `apiserver`, `kubelet-client` and `service-accounts`.
pub(crate) fn write(folder: &Path, network: Network) -> Result<(), Error> {
    let ca = TestCa::default();
    save(folder, "ca.crt", &ca.pem())?;

    let addresses = [
        network.address().to_string(),
        network.address_for_pods().to_string(),
        network.primary().kubernetes_service.to_string(),
    ];
    let mut names = vec![
        "kubernetes",
        "kubernetes.default",
        "kubernetes.default.svc",
        "kubernetes.default.svc.cluster.local",
        "localhost",
        "127.0.0.1",
    ];
    names.extend(addresses.iter().map(String::as_str));
    let server = ca.issue(&names);
    save(folder, "apiserver.crt", &server.certificate)?;
    save(folder, "apiserver.key", &server.key)?;

    let client = CertificateBuilder::new(&[]).common_name("kube-apiserver").client_auth().signed_by(&ca);
    save(folder, "kubelet-client.crt", &client.certificate)?;
    save(folder, "kubelet-client.key", &client.key)?;

    // The API server takes the public key for tokens from the certificate.
    let accounts = CertAndKey::self_signed(&[]);
    save(folder, "service-accounts.key", &accounts.key)?;
    save(folder, "service-accounts.crt", &accounts.certificate)
}

/// A secret of 128 random bits, in hexadecimal.
pub(crate) fn token() -> Result<String, Error> {
    let source = Path::new("/dev/urandom");
    let mut bytes = [0; 16];
    File::open(source).and_then(|mut file| file.read_exact(&mut bytes)).map_err(Error::file(source))?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

fn save(folder: &Path, name: &str, text: &str) -> Result<(), Error> {
    let path = folder.join(name);
    fs::write(&path, text).map_err(Error::file(&path))
}
