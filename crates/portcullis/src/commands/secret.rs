//! `portcullis secret`: prints a TLS Secret made from PEM files.

use std::path::PathBuf;

use clap::Args;
use portcullis_controller::FatalError;
use portcullis_inspect::init::{PemFiles, tls_secret};

use crate::exit::Outcome;
use crate::output;

/// Print the manifest of a TLS Secret for a PEM certificate and its key, after checking that they match
#[derive(Args, Debug)]
#[command(after_help = "The output holds the private key: keep it from other users.

Examples:
  (umask 077; portcullis secret www --cert fullchain.pem --key key.pem > www.yaml)
  portcullis secret www -n edge --cert fullchain.pem --key key.pem | kubectl apply -f -")]
pub(crate) struct Secret {
    /// The name of the Secret
    #[arg(value_name = "NAME")]
    name: String,
    /// The certificate chain in PEM, leaf first
    #[arg(long, value_name = "FILE")]
    cert: PathBuf,
    /// The private key in PEM, without a passphrase; it may be the same file
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// The namespace of the Secret (default: none is written)
    #[arg(short, long, value_name = "NAME")]
    namespace: Option<String>,
}

impl Secret {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        let files = PemFiles { certificate: self.cert.clone(), key: self.key.clone() };
        output::print_verbatim(&tls_secret(&self.name, self.namespace.as_deref(), &files)?)?;
        Ok(Outcome::Clean)
    }
}
