//! What `init` prints: the files that it wrote, and the commands to run next.

use std::fmt::Write;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::{Path, PathBuf};

use portcullis_api::Diagnostic;
use portcullis_telemetry::escape;

use super::folder::NewFile;
use super::ownership;
use super::placement::Placement;
use super::{AcmeSettings, CA_CERTIFICATE_FILE, CertificateSource, DEFAULT_FOLDER, Site};
use crate::render::{Paint, shell_word};

/// The values of `--port-offset` to suggest. The second is for applications that have port 8080 or 8443 themselves.
const PORT_OFFSETS: [u16; 2] = [8000, 9000];

/// The command that allows ports below 1024.
const GRANT_PORTS: &str = "sudo setcap cap_net_bind_service=+ep \"$(command -v portcullis)\"";

/// A site that has been written.
pub struct NextSteps<'a> {
    site: &'a Site,
    /// The folder to run.
    root: PathBuf,
    directory: PathBuf,
    /// The CA of another site that has signed its certificate.
    known_ca: Option<PathBuf>,
    files: Vec<NewFile>,
    warnings: Vec<Diagnostic>,
    /// Whether this user may bind the site's ports.
    may_bind: bool,
}

impl<'a> NextSteps<'a> {
    pub(super) fn new(
        site: &'a Site,
        place: &Placement,
        known_ca: Option<&Path>,
        files: Vec<NewFile>,
    ) -> Self {
        // A path that starts with a dash would be read as an option, or as standard input.
        let has_dash = |path: &Path| path.as_os_str().as_encoded_bytes().starts_with(b"-");
        let safe = |path: &Path| if has_dash(path) { Path::new(".").join(path) } else { path.to_owned() };
        let (root, directory, known_ca) = (safe(&place.root), safe(&place.directory), known_ca.map(safe));
        Self {
            site,
            root,
            directory,
            known_ca,
            files,
            warnings: Vec::new(),
            may_bind: may_bind(site.http_port.min(site.https_port)),
        }
    }

    pub(super) fn with_warnings(self, warnings: Vec<Diagnostic>) -> Self {
        Self { warnings, ..self }
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn files(&self) -> &[NewFile] {
        &self.files
    }

    /// The text to print. Each command is on a line of its own, ready to paste.
    pub fn text(&self, paint: Paint) -> String {
        let mut text = format!("Wrote {}:\n", paint.strong(self.directory.display()));
        for NewFile { name, purpose, .. } in &self.files {
            let _ = writeln!(text, "  {name:<16}  {}", paint.faint(purpose));
        }
        for warning in &self.warnings {
            let label = paint.warning(format!("warning[{}]", warning.rule.code));
            let _ = writeln!(text, "{label}: {}", escape::line(&warning.message));
        }
        if let Some(warning) =
            ownership::unreadable(&self.root, self.files.iter().map(|file| self.directory.join(file.name)))
        {
            let _ = writeln!(text, "{}: {}", paint.warning("warning"), escape::line(&warning));
        }
        for (explanation, commands) in self.steps() {
            let _ = writeln!(text, "\n{explanation}");
            for command in commands {
                let _ = writeln!(text, "  {}", paint.strong(command));
            }
        }
        text
    }

    /// Each step's explanation and commands.
    fn steps(&self) -> Vec<(String, Vec<String>)> {
        let mut steps = Vec::new();
        if let CertificateSource::Acme(acme) = &self.site.certificate {
            steps.push((self.acme_requirements(acme), Vec::new()));
        }
        if self.root != self.directory {
            steps.push((
                "A gateway that is running on this folder serves the site already. If none is, go on."
                    .to_owned(),
                Vec::new(),
            ));
        }
        steps.push(self.start());
        steps.push(("Then try it:".to_owned(), vec![self.curl(self.site.https_port + self.port_offset())]));
        if let Some(ca) = self.local_ca().filter(|_| self.known_ca.is_none()) {
            let explanation = format!(
                "To trust the CA, which can only sign for {} and any subdomain, import {CA_CERTIFICATE_FILE} in your\n\
                 browser's certificate settings, or add it to the system:",
                self.hosts()
            );
            steps.push((explanation, self.trust_commands(&ca)));
        }
        steps.push(self.further_settings());
        steps
    }

    /// The same in a line for each step.
    pub(crate) fn brief(&self) -> Vec<String> {
        let (_, start) = self.start();
        let mut lines = vec![
            format!("Unless a gateway runs on this folder, start one: {}", start.join(" && ")),
            format!("Try it: {}", self.curl(self.site.https_port + self.port_offset())),
        ];
        if let Some(ca) = self.local_ca().filter(|_| self.known_ca.is_none()) {
            lines.push(format!(
                "Browsers must trust the new local CA: import {ca} in their certificate settings."
            ));
        }
        lines
    }

    fn start(&self) -> (String, Vec<String>) {
        let run = format!("portcullis run {}", path_word(&self.root));
        match self.port_offset() {
            0 if self.may_bind => ("Start the gateway:".to_owned(), vec![run]),
            0 => (
                "Allow ports below 1024, and start the gateway:".to_owned(),
                vec![GRANT_PORTS.to_owned(), run],
            ),
            offset => (
                format!(
                    "Start the gateway. Ports below 1024 need privileges, so this adds {offset} to each port:"
                ),
                vec![format!("{run} --port-offset {offset}")],
            ),
        }
    }

    fn further_settings(&self) -> (String, Vec<String>) {
        let set = format!("set {} --password /admin --user ann --www", self.site.host);
        let commands = [set.as_str(), "add HOST --to PORT"].map(|it| site_command(&self.root, it));
        let explanation = "For a password, an allow list, limits or another site, see `portcullis site --help`. For example:";
        (explanation.to_owned(), commands.into())
    }

    /// The offset that avoids privileged ports, or 0. An ACME CA only connects to the standard ports.
    fn port_offset(&self) -> u16 {
        let Site { http_port, https_port, backend, certificate, .. } = self.site;
        if self.may_bind || matches!(certificate, CertificateSource::Acme(_)) {
            return 0;
        }
        let is_usable =
            |port: Option<u16>| port.is_some_and(|port| backend.local_ports().all(|own| own != port));
        let fits =
            |offset: &u16| [http_port, https_port].iter().all(|port| is_usable(port.checked_add(*offset)));
        PORT_OFFSETS.into_iter().find(fits).unwrap_or(0)
    }

    pub(crate) fn acme_requirements(&self, acme: &AcmeSettings) -> String {
        let (standard, own) = match acme.challenge.as_deref() {
            Some("tls-alpn-01") => (443, self.site.https_port),
            _ => (80, self.site.http_port),
        };
        let port = match own == standard {
            true => format!("port {standard}"),
            false => format!("port {standard}, forwarded to port {own}"),
        };
        format!(
            "The CA must reach this machine as {} on {port}.\nStarting the gateway accepts the CA's terms of service.",
            self.hosts()
        )
    }

    fn hosts(&self) -> String {
        self.site.hosts().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }

    /// The certificate of the generated CA, as a shell word.
    fn local_ca(&self) -> Option<String> {
        let is_local = matches!(self.site.certificate, CertificateSource::LocalCa);
        is_local.then(|| {
            path_word(&self.known_ca.clone().unwrap_or_else(|| self.directory.join(CA_CERTIFICATE_FILE)))
        })
    }

    /// A request that works on this machine before the host is in DNS.
    fn curl(&self, port: u16) -> String {
        let host = &self.site.host;
        let ca = self.local_ca().map(|ca| format!(" --cacert {ca}")).unwrap_or_default();
        let resolve =
            if host.is_localhost() { String::new() } else { format!(" --resolve {host}:{port}:127.0.0.1") };
        let port = if port == 443 { String::new() } else { format!(":{port}") };
        format!("curl{ca}{resolve} https://{host}{port}/")
    }

    fn trust_commands(&self, ca: &str) -> Vec<String> {
        if cfg!(target_os = "macos") {
            return vec![format!(
                "sudo security add-trusted-cert -d -k /Library/Keychains/System.keychain {ca}"
            )];
        }
        let installed = format!("/usr/local/share/ca-certificates/{}.crt", self.site.host);
        vec![
            format!("sudo cp {ca} {installed} && sudo update-ca-certificates  # Debian, Ubuntu"),
            format!("sudo trust anchor {ca}  # Fedora, Arch"),
        ]
    }
}

/// The command line `portcullis site ARGUMENTS` for a folder.
pub(crate) fn site_command(root: &Path, arguments: &str) -> String {
    let command = format!("portcullis site {}", arguments.trim_end());
    if root == Path::new(DEFAULT_FOLDER) { command } else { format!("{command} --dir {}", path_word(root)) }
}

fn path_word(path: &Path) -> String {
    shell_word(&path.to_string_lossy())
}

/// Asks the kernel, whose answer depends on the user, capabilities and a sysctl. UDP has the same rule as TCP, and binding it
/// keeps no server from starting.
fn may_bind(port: u16) -> bool {
    let is_denied = || {
        UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port))
            .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
    };
    port >= 1024 || !is_denied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_work_with_and_without_the_right_to_bind_low_ports() {
        let (local, acme) = (CertificateSource::LocalCa, CertificateSource::Acme(AcmeSettings::default()));
        let curl = |port| format!("curl --cacert 'my site/ca.crt' https://a.localhost{port}/");
        let run = |options| format!("portcullis run 'my site'{options}");
        for (certificate, backend, may_bind, expected) in [
            (&local, "3000", true, vec![run(""), curl("")]),
            (&local, "3000", false, vec![run(" --port-offset 8000"), curl(":8443")]),
            (&local, "8080", false, vec![run(" --port-offset 9000"), curl(":9443")]),
            (
                &acme,
                "3000",
                false,
                vec![GRANT_PORTS.to_owned(), run(""), "curl https://a.localhost/".to_owned()],
            ),
        ] {
            let site = &Site {
                host: "a.localhost".parse().unwrap(),
                aliases: Vec::new(),
                backend: backend.parse().unwrap(),
                http_port: 80,
                https_port: 443,
                certificate: certificate.clone(),
            };
            let (root, directory) = ("my site".into(), "my site".into());
            let next = NextSteps {
                site,
                root,
                directory,
                known_ca: None,
                files: vec![],
                warnings: vec![],
                may_bind,
            };
            let commands = next.steps().into_iter().flat_map(|(_, commands)| commands);
            assert_eq!(commands.take(expected.len()).collect::<Vec<_>>(), expected);
        }
    }
}
