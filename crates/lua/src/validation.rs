//! Finds the errors of a script before it gets traffic.

use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use mlua::{Lua, LuaOptions, StdLib};
use portcullis_model::LuaScript;
use serde_json::{Map, Value};

use crate::interpreter::{Purpose, compile};
use crate::limits::VALIDATION_LIMITS;
use crate::{Body, Interpreter, Metadata, Phase, Progress, ScriptError, Stream, StreamInfo};

/// How much of a script was checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// All checks ran to their end.
    Complete,
    /// The script used up the steps of validation. That is not an error, since a proxy allows far more.
    Partial,
}

/// Compiles a script without running it.
///
/// # Errors
/// When it is not Lua source code, or does not mention a function that a proxy calls.
pub fn check_syntax(source: &str) -> Result<(), ScriptError> {
    let lua = Lua::new_with(StdLib::NONE, LuaOptions::default())?;
    compile(&lua, source, lua.create_table()?)?;

    let mentions_entry_point =
        [Phase::Request, Phase::Response].into_iter().any(|phase| source.contains(phase.entry_point()));
    if mentions_entry_point { Ok(()) } else { Err(ScriptError::NoEntryPoint) }
}

/// Runs a script in the sandbox on a made-up request and response, the *samples*. Its log messages are discarded.
///
/// Two kinds of error end the trial of a function without being reported:
///
/// - A runtime error after the script has read from the sample. Real requests may have what the sample lacks, such as
///   a header that the script expects.
/// - If `is_for_envoy`, a call of a function that only Envoy provides.
///
/// # Errors
/// When the script fails otherwise.
pub fn validate(script: &LuaScript, is_for_envoy: bool) -> Result<Coverage, ScriptError> {
    match run_samples(script, is_for_envoy) {
        // Running out of steps leaves the trial unfinished, but does not make the script invalid.
        Err(ScriptError::Steps(_)) => check_syntax(&script.source).map(|()| Coverage::Partial),
        outcome => outcome.map(|()| Coverage::Complete),
    }
}

/// Runs the script's top level, and then each of its functions with a sample.
fn run_samples(script: &LuaScript, is_for_envoy: bool) -> Result<(), ScriptError> {
    let is_tolerated = |error: &ScriptError| is_for_envoy && matches!(error, ScriptError::EnvoyOnly(_));
    let interpreter = match Interpreter::load_for(Purpose::Validation, script, VALIDATION_LIMITS) {
        // The top level cannot be run here, so only the syntax can be checked.
        Err(error) if is_tolerated(&error) => return check_syntax(&script.source),
        loaded => loaded?,
    };

    for phase in [Phase::Request, Phase::Response].into_iter().filter(|phase| interpreter.handles(*phase)) {
        let mut call = interpreter.call(phase, sample(phase))?;
        let mut outcome = call.resume();
        if outcome == Ok(Progress::NeedsBody) {
            // An empty JSON object, so that a script that parses the body can go on.
            call.set_body(Body { data: "{}".into(), ..Body::default() });
            outcome = call.resume();
        }

        match outcome {
            Err(ScriptError::Runtime(_)) if call.has_read_message() => {}
            Err(error) if !is_tolerated(&error) => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// The request or response that a script is tried with.
pub(crate) fn sample(phase: Phase) -> Stream {
    let headers: &[(&str, &str)] = match phase {
        Phase::Request => {
            &[(":authority", "example.com"), (":path", "/"), (":method", "GET"), (":scheme", "http")]
        }
        Phase::Response => &[(":status", "200")],
    };

    // An address that is reserved for documentation (RFC 5737).
    let address = SocketAddr::from((Ipv4Addr::new(192, 0, 2, 1), 80));
    let info = StreamInfo {
        protocol: "HTTP/1.1",
        route_name: "".into(),
        server_name: None,
        client_address: address,
        peer_address: address,
        is_tls: false,
        is_mutual_tls: false,
        metadata: Box::new(NoMetadata),
    };
    let headers = headers.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())).collect();
    Stream { headers, body: None, info: Rc::new(info) }
}

struct NoMetadata;

impl Metadata for NoMetadata {
    fn namespace(&self, _: &str) -> Option<Value> {
        None
    }

    fn all(&self) -> Value {
        Map::new().into()
    }

    fn insert(&self, _: &str, _: &str, _: Value) {}
}
