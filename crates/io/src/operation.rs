//! The kinds of I/O that are retried.

/// Declares [`Operation`]. An entry is `Variant = "label": "action";`.
macro_rules! operations {
    ($($(#[$meta:meta])* $name:ident = $label:literal: $action:literal;)+) => {
        /// A kind of I/O that is retried.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Operation {
            $($(#[$meta])* $name,)+
        }

        impl Operation {
            /// Every operation.
            pub const ALL: &[Operation] = &[$(Operation::$name),+];

            /// The operation's value of the label `operation` in metrics.
            #[must_use]
            pub fn label(self) -> &'static str {
                match self {
                    $(Operation::$name => $label,)+
                }
            }

            /// The words that follow "cannot" in a message about the operation's failure.
            #[must_use]
            pub fn action(self) -> &'static str {
                match self {
                    $(Operation::$name => $action,)+
                }
            }
        }
    };
}

operations! {
    /// Reading a file or directory of manifests.
    ReadManifests = "read_manifests": "read the manifests";
    /// Watching a directory of manifests.
    WatchManifests = "watch_manifests": "watch the manifests";
    /// Opening an access log or a health check log, also after rotation.
    OpenLog = "open_log": "open a log file";
    /// Writing to an access log or a health check log.
    WriteLog = "write_log": "write to a log file";
    /// Starting the thread that writes such a log.
    StartLogWriter = "start_log_writer": "start the writer of a log file";
    /// Reading the CAs of the operating system.
    ReadSystemRoots = "read_system_cas": "read the system's CA certificates";
    /// Reading `/etc/resolv.conf` and `/etc/hosts`.
    ReadDnsConfiguration = "read_dns_configuration": "read the system's DNS configuration";
    /// Reading a MaxMind database.
    ReadGeoIp = "read_geoip": "read a GeoIP database";
    /// Reading or creating the key in the state directory.
    LoadOidcKey = "load_oidc_key": "load the key for OIDC sessions";
    /// Reading an automatic certificate from the state directory.
    ReadAcmeCertificate = "read_acme_certificate": "read a stored certificate";
    /// Writing an automatic certificate to the state directory.
    StoreAcmeCertificate = "store_acme_certificate": "store a certificate";
    /// Reading the files for mTLS between controllers and proxies.
    LoadXdsCertificates = "load_xds_certificates": "load the xDS certificates";
    /// Reading a token file again.
    ReadToken = "read_token": "read the token for the API server";
    /// Reading a remote proxy's last configuration.
    ReadSavedConfiguration = "read_saved_configuration": "read the saved configuration";
    /// Saving a remote proxy's last configuration.
    SaveConfiguration = "save_configuration": "save the configuration";
    /// Creating the thread and the runtime of active health checks.
    StartHealthChecks = "start_health_checks": "start the health checker";
    /// Posting to the local Envoy's admin socket.
    ControlEnvoy = "control_envoy": "send a command to Envoy";
    /// Binding the socket at which a mesh agent's successor takes over.
    ListenForHandover = "listen_for_handover": "listen for a handover";
    /// Accepting a mesh agent's proxy or successor.
    AcceptAgentConnection = "accept_agent_connection": "accept a connection";
    /// Writing an object of the cluster that something else keeps changing back.
    KeepWrites = "keep_writes": "keep its writes to the cluster";
    /// Sending a fleet's configuration to all of its pods.
    ConfigureProxies = "configure_proxies": "configure all proxies of a fleet";
    /// Writing the Secret in which controllers share what their proxies have acknowledged.
    ShareAcks = "share_acks": "share the proxies' acknowledgements with the other controllers";
    /// Keeping the memory of a proxy below its limit, by shedding load.
    LimitMemory = "limit_memory": "stay within the memory limit";
    /// Keeping a large request body on a disk, until its length is known.
    SpoolUpload = "spool_upload": "spool uploads";
    /// Sending requests to an API server that rejects some with 429.
    ThrottledRequests = "throttled_requests": "send requests at the full rate";
}

impl Operation {
    /// Whether the operation's failures are already reported as diagnostics, one for each path. They then need not be
    /// logged or reported as a problem too.
    #[must_use]
    pub fn has_own_diagnostics(self) -> bool {
        matches!(self, Operation::ReadManifests | Operation::WatchManifests)
    }
}
