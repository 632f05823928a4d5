//! Writes the descriptors of Envoy's messages, from the `.proto` files of the `envoy-types` crate.
//!
//! Usage: `portcullis-descriptors PROTO_FOLDER OUTPUT`, as `cargo xtask descriptors` calls it.
#![forbid(unsafe_code)]

use std::error::Error;
use std::path::{Path, PathBuf};

use prost::Message;
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver, IncludeFileResolver};

/// The import roots within that crate.
const ROOTS: [&str; 7] = [
    "data-plane-api",
    "googleapis",
    "protoc-gen-validate",
    "xds",
    "opentelemetry-proto",
    "cel-spec/proto",
    "client_model",
];

/// The folders whose `v3` files define what we send, and what users write in a bootstrap or a patch. Their imports are
/// included.
const FOLDERS: [&str; 3] = ["envoy/config", "envoy/extensions", "envoy/type"];

/// A file in our own `proto` folder.
const CEL_MATCHER: &str = "xds/type/matcher/v3/cel.proto";

/// Packages that files refer to by a relative name, each with its parent. protox, unlike protoc, resolves such a name to
/// a nearer package that starts alike, such as `envoy.extensions.filters.common`.
const RELATIVE_PACKAGES: [(&str, &str); 6] = [
    ("common.async_files.", "envoy.extensions"),
    ("common.aws.", "envoy.extensions"),
    ("common.dynamic_forward_proxy.", "envoy.extensions"),
    ("common.ratelimit.", "envoy.extensions"),
    ("common.tap.", "envoy.extensions"),
    ("config.", "envoy"),
];

/// Fields of Envoy 1.40 that we set, and that `envoy-types` lacks. Each entry is a text of the crate's files, and its
/// replacement. Without them, showing or patching a resource would drop those fields.
const NEWER_FIELDS: [(&str, &str); 2] = [
    (
        "message OAuth2Config {",
        "message TokenCookieChunking {
       google.protobuf.UInt32Value max_cookie_size = 1;
       google.protobuf.UInt32Value max_chunks = 2;
     }
     message OAuth2Config {
       TokenCookieChunking token_cookie_chunking = 34;",
    ),
    ("message BasicAuthPerRoute {", "message BasicAuthPerRoute { string realm = 2;"),
];

/// Opens the files in a folder that need changes: [`RELATIVE_PACKAGES`] are fully qualified, and [`NEWER_FIELDS`] added.
struct EditingResolver(PathBuf);

impl FileResolver for EditingResolver {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let source = std::fs::read_to_string(self.0.join(name)).unwrap_or_default();
        let qualify = |text: String, (package, parent): &(&str, &str)| {
            text.replace(&format!(" {package}"), &format!(" .{parent}.{package}"))
        };
        let qualified = RELATIVE_PACKAGES.iter().fold(source.clone(), qualify);
        match NEWER_FIELDS.iter().fold(qualified, |text, (old, new)| text.replace(old, new)) {
            edited if edited != source => File::from_source(name, &edited),
            _ => Err(protox::Error::file_not_found(name)),
        }
    }
}

/// Adds the `.proto` files of API version 3 below `folder`, relative to `root`.
fn list_files(root: &Path, folder: &Path, names: &mut Vec<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(root.join(folder))? {
        let name = folder.join(entry?.file_name());
        if root.join(&name).is_dir() {
            list_files(root, &name, names)?;
        } else if folder.ends_with("v3") && name.extension().is_some_and(|extension| extension == "proto") {
            names.push(name);
        }
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args_os().skip(1);
    let (Some(protos), Some(output)) = (arguments.next(), arguments.next()) else {
        return Err("usage: portcullis-descriptors PROTO_FOLDER OUTPUT".into());
    };
    let protos = Path::new(&protos);
    let mut files = ChainFileResolver::new();
    files.add(EditingResolver(protos.join("data-plane-api")));
    for root in ROOTS {
        files.add(IncludeFileResolver::new(protos.join(root)));
    }
    files.add(IncludeFileResolver::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("proto")));
    files.add(GoogleFileResolver::new());
    let mut compiler = protox::Compiler::with_file_resolver(files);
    let mut names = vec![PathBuf::from(CEL_MATCHER)];
    for folder in FOLDERS {
        list_files(&protos.join("data-plane-api"), Path::new(folder), &mut names)?;
    }
    names.sort();
    let descriptors = compiler.include_imports(true).open_files(names)?.file_descriptor_set();
    std::fs::write(output, descriptors.encode_to_vec())?;
    Ok(())
}
