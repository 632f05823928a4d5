//! What `portcullis init` prints after it has written a site: the files, and the commands that start the gateway and try
//! the site. The commands are adapted to the user's privileges and the site's certificate, so that they work as pasted.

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

/// The values of `--port-offset` to suggest. The first turns ports 80 and 443 into 8080 and 8443. The second is for an
/// application that already listens on 8080 or 8443.
const PORT_OFFSETS: [u16; 2] = [8000, 9000];

/// The command that allows ports below 1024.
const SETCAP_COMMAND: &str = "sudo setcap cap_net_bind_service=+ep \"$(command -v portcullis)\"";

/// The files of a new site, and what is needed to tell the user how to start and try it.
pub struct NextSteps<'a> {
    site: &'a Site,
    /// The folder to pass to `portcullis run`.
    root: PathBuf,
    /// The directory of the site's files: `root` for the first site, and a subdirectory for any later one.
    directory: PathBuf,
    /// The certificate file of another site's CA, if that CA has signed this site's certificate.
    existing_ca: Option<PathBuf>,
    files: Vec<NewFile>,
    warnings: Vec<Diagnostic>,
    /// Whether this user may bind the site's ports.
    may_bind: bool,
}

/// One paragraph of the instructions: an explanation, and the commands to run for it.
struct Step {
    explanation: String,
    commands: Vec<String>,
}

impl Step {
    fn new(explanation: impl Into<String>, commands: Vec<String>) -> Step {
        Step { explanation: explanation.into(), commands }
    }
}

impl<'a> NextSteps<'a> {
    pub(super) fn new(
        site: &'a Site,
        placement: &Placement,
        existing_ca: Option<&Path>,
        files: Vec<NewFile>,
    ) -> Self {
        Self {
            site,
            root: as_argument(&placement.root),
            directory: as_argument(&placement.directory),
            existing_ca: existing_ca.map(as_argument),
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
        let paths = self.files.iter().map(|file| self.directory.join(file.name));
        if let Some(warning) = ownership::unreadable(&self.root, paths) {
            let _ = writeln!(text, "{}: {}", paint.warning("warning"), escape::line(&warning));
        }

        for Step { explanation, commands } in self.steps() {
            let _ = writeln!(text, "\n{explanation}");
            for command in commands {
                let _ = writeln!(text, "  {}", paint.strong(command));
            }
        }
        text
    }

    /// The instructions to print, in order.
    fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        if let CertificateSource::Acme(acme) = &self.site.certificate {
            steps.push(Step::new(self.acme_requirements(acme), Vec::new()));
        }

        // The site was added to an existing folder, which a gateway may be watching already.
        if self.root != self.directory {
            let explanation =
                "A gateway that is running on this folder serves the site already. If none is, go on.";
            steps.push(Step::new(explanation, Vec::new()));
        }

        steps.push(self.start_step());
        steps.push(Step::new("Then try it:", vec![self.curl(self.site.https_port + self.port_offset())]));

        if let Some(ca) = self.new_local_ca() {
            let explanation = format!(
                "To trust the CA, which can only sign for {} and any subdomain, import {CA_CERTIFICATE_FILE} in your\n\
                 browser's certificate settings, or add it to the system:",
                self.hosts()
            );
            steps.push(Step::new(explanation, self.trust_commands(&ca)));
        }
        steps.push(self.site_examples_step());
        steps
    }

    /// A short form of the instructions, with one line for each step.
    pub(crate) fn brief(&self) -> Vec<String> {
        let start_commands = self.start_step().commands;
        let mut lines = vec![
            format!("Unless a gateway runs on this folder, start one: {}", start_commands.join(" && ")),
            format!("Try it: {}", self.curl(self.site.https_port + self.port_offset())),
        ];
        if let Some(ca) = self.new_local_ca() {
            lines.push(format!(
                "Browsers must trust the new local CA: import {ca} in their certificate settings."
            ));
        }
        lines
    }

    /// The step that starts the gateway, in a way that this user's privileges allow.
    fn start_step(&self) -> Step {
        let run = format!("portcullis run {}", path_word(&self.root));
        let offset = self.port_offset();
        if offset != 0 {
            let explanation = format!(
                "Start the gateway. Ports below 1024 need privileges, so this adds {offset} to each port:"
            );
            Step::new(explanation, vec![format!("{run} --port-offset {offset}")])
        } else if self.may_bind {
            Step::new("Start the gateway:", vec![run])
        } else {
            Step::new("Allow ports below 1024, and start the gateway:", vec![SETCAP_COMMAND.to_owned(), run])
        }
    }

    /// The last step, which shows examples of `portcullis site`.
    fn site_examples_step(&self) -> Step {
        let set_arguments = format!("set {} --password /admin --user ann --www", self.site.host);
        let commands =
            vec![site_command(&self.root, &set_arguments), site_command(&self.root, "add HOST --to PORT")];
        let explanation = "For a password, an allow list, limits or another site, see `portcullis site --help`. For example:";
        Step::new(explanation, commands)
    }

    /// The `--port-offset` to suggest for avoiding privileged ports. 0 if none is needed, or none would work.
    ///
    /// A site with ACME gets no offset, because its CA only connects to the standard ports.
    fn port_offset(&self) -> u16 {
        let Site { http_port, https_port, backend, certificate, .. } = self.site;
        if self.may_bind || matches!(certificate, CertificateSource::Acme(_)) {
            return 0;
        }

        let avoids_application = |port: u16, offset: u16| {
            let Some(shifted) = port.checked_add(offset) else { return false };
            backend.local_ports().all(|application_port| application_port != shifted)
        };
        PORT_OFFSETS
            .into_iter()
            .find(|&offset| avoids_application(*http_port, offset) && avoids_application(*https_port, offset))
            .unwrap_or(0)
    }

    /// Tells the user on which port the ACME CA must reach this machine, and that its terms will be accepted.
    pub(crate) fn acme_requirements(&self, acme: &AcmeSettings) -> String {
        let (standard_port, configured_port) = match acme.challenge.as_deref() {
            Some("tls-alpn-01") => (443, self.site.https_port),
            _ => (80, self.site.http_port),
        };
        let port = if configured_port == standard_port {
            format!("port {standard_port}")
        } else {
            format!("port {standard_port}, forwarded to port {configured_port}")
        };
        format!(
            "The CA must reach this machine as {} on {port}.\nStarting the gateway accepts the CA's terms of service.",
            self.hosts()
        )
    }

    /// The site's hosts, with commas between them.
    fn hosts(&self) -> String {
        self.site.hosts().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }

    /// The certificate file of the site's local CA, as a shell word. `None` if the site has no local CA.
    fn local_ca(&self) -> Option<String> {
        if !matches!(self.site.certificate, CertificateSource::LocalCa) {
            return None;
        }
        match &self.existing_ca {
            Some(path) => Some(path_word(path)),
            None => Some(path_word(&self.directory.join(CA_CERTIFICATE_FILE))),
        }
    }

    /// The certificate file of the site's local CA, as a shell word, if that CA was just generated. No client trusts such
    /// a CA yet.
    fn new_local_ca(&self) -> Option<String> {
        if self.existing_ca.is_some() { None } else { self.local_ca() }
    }

    /// A curl command that reaches the site on this machine, even before the host is in DNS.
    fn curl(&self, port: u16) -> String {
        let host = &self.site.host;
        let ca = self.local_ca().map_or_default(|ca| format!(" --cacert {ca}"));
        let resolve =
            if host.is_localhost() { String::new() } else { format!(" --resolve {host}:{port}:127.0.0.1") };
        let port = if port == 443 { String::new() } else { format!(":{port}") };
        format!("curl{ca}{resolve} https://{host}{port}/")
    }

    /// The commands that add the CA to the system's trust store.
    fn trust_commands(&self, ca: &str) -> Vec<String> {
        if cfg!(target_os = "macos") {
            return vec![format!(
                "sudo security add-trusted-cert -d -k /Library/Keychains/System.keychain {ca}"
            )];
        }
        let installed_path = format!("/usr/local/share/ca-certificates/{}.crt", self.site.host);
        vec![
            format!("sudo cp {ca} {installed_path} && sudo update-ca-certificates  # Debian, Ubuntu"),
            format!("sudo trust anchor {ca}  # Fedora, Arch"),
        ]
    }
}

/// The command line `portcullis site ARGUMENTS` for a folder.
pub(crate) fn site_command(root: &Path, arguments: &str) -> String {
    let command = format!("portcullis site {}", arguments.trim_end());
    if root == Path::new(DEFAULT_FOLDER) { command } else { format!("{command} --dir {}", path_word(root)) }
}

/// The path in a form that a command takes as a path. With a leading dash, it would be read as an option or as standard
/// input.
fn as_argument(path: &Path) -> PathBuf {
    if path.as_os_str().as_encoded_bytes().starts_with(b"-") {
        Path::new(".").join(path)
    } else {
        path.to_owned()
    }
}

/// The path, quoted for a shell if necessary.
fn path_word(path: &Path) -> String {
    shell_word(&path.to_string_lossy())
}

/// Whether this user may bind `port`.
///
/// For a privileged port, that depends on the user, capabilities and a sysctl, so this function simply tries to bind. It
/// binds a UDP socket: UDP needs the same privilege as TCP, and does not take the port from a TCP server that is
/// starting.
fn may_bind(port: u16) -> bool {
    if port >= 1024 {
        return true;
    }
    match UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)) {
        Ok(_) => true,
        // Any other error, such as the port being in use, is not a lack of privilege.
        Err(error) => error.kind() != ErrorKind::PermissionDenied,
    }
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
                vec![SETCAP_COMMAND.to_owned(), run(""), "curl https://a.localhost/".to_owned()],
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
                existing_ca: None,
                files: vec![],
                warnings: vec![],
                may_bind,
            };
            let commands = next.steps().into_iter().flat_map(|step| step.commands);
            assert_eq!(commands.take(expected.len()).collect::<Vec<_>>(), expected);
        }
    }
}
