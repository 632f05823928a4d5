//! The processes of a test cluster that are not upstream programs.
#![forbid(unsafe_code)]

use std::{net::SocketAddr, path::PathBuf, process::ExitCode};

use clap::Parser;
use ipnet::IpNet;
use portcullis_cluster_testing::{Error, load_balancer, node, registry};

/// The processes of a test cluster that are not upstream programs.
#[derive(Parser)]
enum Role {
    /// Be the first process of a node: isolate it from the machine, and run containerd and the kubelet.
    Init(node::Options),
    /// Serve images that are made from local programs.
    Registry {
        /// The address to listen on.
        address: SocketAddr,
        /// The JSON file that lists the images.
        images: PathBuf,
    },
    /// Assign addresses to Services of type LoadBalancer.
    LoadBalancer {
        /// One range for each family.
        #[arg(value_delimiter = ',')]
        ranges: Vec<IpNet>,
    },
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    tracing_subscriber::fmt().with_ansi(false).with_writer(std::io::stderr).init();
    match run(Role::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("portcullis-test-node: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(role: Role) -> Result<(), Error> {
    match role {
        Role::Init(options) => node::run(&options),
        Role::Registry { address, images } => registry::run(address, &images).await,
        Role::LoadBalancer { ranges } => load_balancer::run(&ranges).await,
    }
}
