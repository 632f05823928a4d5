//! The keys of the ConfigMap that name log files. No file is ever opened for them: a ConfigMap must not be a way to write
//! to the proxy's file system.

use super::reader::config_field;
use crate::base::causes::INGRESS_TUNING_IGNORED;
use crate::base::validator::Validator;

pub(super) const ACCESS_LOG_PATH_KEYS: [&str; 3] =
    ["access-log-path", "http-access-log-path", "stream-access-log-path"];

/// The paths that lead to the container's output. The last is ingress-nginx's default, which its image links to that
/// output.
const CONTAINER_OUTPUT: [&str; 5] =
    ["/dev/stdout", "/dev/stderr", "/dev/fd/1", "/proc/self/fd/1", "/var/log/nginx/access.log"];

/// Reports that `key`, one of [`ACCESS_LOG_PATH_KEYS`], has no effect. That is only a note if `file` is the container's
/// output, and otherwise a warning, because something may read a file that is no longer written.
pub(super) fn report(validator: &mut Validator<'_>, key: &str, file: &str) {
    let path = config_field(key);
    if CONTAINER_OUTPUT.contains(&file) {
        let note = "it is not needed: an access log goes to standard output, once log-format-upstream or --access-log turns it on";
        validator.report(&INGRESS_TUNING_IGNORED, &path, note);
    } else {
        let reason = "a ConfigMap cannot make the proxy's container write a file. Collect its standard output, or name the \
                      file in --access-log or in an EnvoyProxy";
        validator.ignored(&path, reason);
    }
}
