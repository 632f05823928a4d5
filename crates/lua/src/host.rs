//! The *host functions*: Rust functions that Lua code calls to read and change the request or response.
//!
//! Scripts cannot reach them directly. `lua/stream_handle.lua` builds Envoy's API on them, and `lua/library.lua` builds
//! its replacements for Lua's library functions.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use mlua::{FromLuaMulti, IntoLuaMulti, Lua, LuaString, MultiValue, Table, Value};

use crate::budget::Budget;
use crate::error::printable;
use crate::header_map::canonical_name;
use crate::json::{self, JsonWriter};
use crate::limits::{LOG_STEPS, MAX_BODY_BYTES};
use crate::pattern::{self, Capture, PatternError};
use crate::{Body, HeaderMap, Limits, Phase, Reply, Stream};

/// The state of one call. The interpreter holds it while the call runs.
pub(crate) struct CallState {
    /// The request or response that the call is for. `None` for the script's top level.
    pub(crate) message: Option<(Phase, Stream)>,
    pub(crate) budget: Budget,
    /// Set once the script has called `respond()`.
    pub(crate) reply: Option<Reply>,
    /// Whether the script has read anything that differs between requests. Validation ignores a runtime error after such
    /// a read, because the error may be due to its made-up request.
    pub(crate) has_read_message: bool,
    metadata_writer: JsonWriter,
}

impl CallState {
    pub(crate) fn new(message: Option<(Phase, Stream)>, limits: Limits) -> CallState {
        CallState {
            message,
            budget: Budget::new(limits),
            reply: None,
            has_read_message: false,
            metadata_writer: JsonWriter::default(),
        }
    }

    fn stream(&mut self) -> mlua::Result<&mut Stream> {
        self.message.as_mut().map(|(_, stream)| stream).ok_or_else(out_of_scope)
    }

    /// Notes that the script reads the message, and returns the state for that read.
    fn mark_read(&mut self) -> &mut CallState {
        self.has_read_message = true;
        self
    }

    fn body(&mut self) -> mlua::Result<&mut Body> {
        self.stream()?.body.as_mut().ok_or_else(out_of_scope)
    }

    /// The message's headers or trailers. `part` is `headers` or `trailers`.
    fn header_map(&mut self, part: &LuaString) -> mlua::Result<&mut HeaderMap> {
        if *part.as_bytes() == *b"headers" {
            return Ok(&mut self.stream()?.headers);
        }
        self.body()?.trailers.as_mut().ok_or_else(out_of_scope)
    }
}

/// The error for an object that a script has kept from an earlier call.
fn out_of_scope() -> mlua::Error {
    mlua::Error::runtime("object used outside of proper scope")
}

/// Builds the table of functions.
pub(crate) struct HostFunctions<'l> {
    lua: &'l Lua,
    state: &'l Rc<RefCell<CallState>>,
    table: Table,
}

impl<'l> HostFunctions<'l> {
    /// Returns the table of all functions. `log_name` is the script's name in the log. Without one, log messages are
    /// discarded.
    pub(crate) fn create(
        lua: &'l Lua,
        state: &'l Rc<RefCell<CallState>>,
        log_name: Option<Arc<str>>,
        filter_context: serde_json::Value,
    ) -> mlua::Result<Table> {
        let functions = HostFunctions { lua, state, table: lua.create_table()? };
        functions.add_headers()?;
        functions.add_body()?;
        functions.add_stream_info()?;
        functions.add_utilities(log_name)?;
        functions.add("filter_context", move |lua, _, ()| json::to_lua(lua, &filter_context))?;
        functions.add("respond", respond)?;
        functions.add("find", find)?;
        Ok(functions.table)
    }

    /// Adds a function to the table. It gets the state of the call that is running.
    fn add<A: FromLuaMulti, R: IntoLuaMulti>(
        &self,
        name: &str,
        function: impl Fn(&Lua, &mut CallState, A) -> mlua::Result<R> + 'static,
    ) -> mlua::Result<()> {
        let state = Rc::clone(self.state);
        let function = self.lua.create_function(move |lua, arguments| {
            let mut state = state.try_borrow_mut().map_err(mlua::Error::runtime)?;
            function(lua, &mut state, arguments)
        });
        self.table.raw_set(name, function?)
    }

    fn add_headers(&self) -> mlua::Result<()> {
        self.add("header_values", |lua, state, (part, name): (LuaString, LuaString)| {
            string_list(lua, state.mark_read().header_map(&part)?.values(&canonical_name(&name.as_bytes())))
        })?;
        self.add("header_lines", |lua, state, part: LuaString| {
            let lines = state.mark_read().header_map(&part)?.iter();
            string_list(lua, lines.flat_map(|(name, value)| [name.as_bytes(), value]))
        })?;
        self.add("add_header", |_, state, (part, name, value): (LuaString, LuaString, LuaString)| {
            state.header_map(&part)?.add(&name.as_bytes(), &value.as_bytes()).map_err(mlua::Error::external)
        })?;
        self.add("replace_header", |_, state, (part, name, value): (LuaString, LuaString, LuaString)| {
            let headers = state.header_map(&part)?;
            headers.remove(&name.as_bytes());
            headers.add(&name.as_bytes(), &value.as_bytes()).map_err(mlua::Error::external)
        })?;
        self.add("remove_header", |_, state, (part, name): (LuaString, LuaString)| {
            state.header_map(&part)?.remove(&name.as_bytes());
            Ok(())
        })
    }

    fn add_body(&self) -> mlua::Result<()> {
        self.add("is_body_received", |_, state, ()| Ok(state.stream()?.body.is_some()))?;

        // Returns whether the body has any data, and whether it has trailers.
        self.add("body_parts", |_, state, ()| {
            let body = state.mark_read().body()?;
            Ok((!body.data.is_empty(), body.trailers.is_some()))
        })?;
        self.add("body_length", |_, state, ()| Ok(state.body()?.data.len()))?;
        self.add("body_bytes", |lua, state, (index, length): (usize, usize)| {
            let bytes = state.body()?.data.get(index..index.saturating_add(length));
            let bytes = bytes.ok_or_else(|| mlua::Error::runtime("getBytes is out of the body's range"))?;
            lua.create_string(bytes)
        })?;
        self.add("set_body", |_, state, bytes: LuaString| {
            let body = state.body()?;
            body.data = copy_body(&bytes)?;
            body.is_replaced = true;
            Ok(body.data.len())
        })
    }

    fn add_stream_info(&self) -> mlua::Result<()> {
        self.add("property", |_, state, name: String| {
            let info = &state.mark_read().stream()?.info;
            Ok(match name.as_str() {
                "protocol" => info.protocol.to_owned(),
                "routeName" => info.route_name.to_string(),
                "requestedServerName" => info.server_name.as_deref().unwrap_or_default().to_owned(),
                "downstreamRemoteAddress" => info.client_address.to_string(),
                "downstreamDirectRemoteAddress" => info.peer_address.to_string(),
                _ => return Err(mlua::Error::runtime("no such property")),
            })
        })?;
        self.add("tls", |_, state, ()| {
            let info = &state.mark_read().stream()?.info;
            Ok(info.is_tls.then_some(if info.is_mutual_tls { "mutual" } else { "server" }))
        })?;
        self.add("metadata", |lua, state, namespace: String| {
            let fields = state.mark_read().stream()?.info.metadata.namespace(&namespace);
            json::to_lua(lua, &fields.unwrap_or_default())
        })?;
        self.add("all_metadata", |lua, state, ()| {
            json::to_lua(lua, &state.mark_read().stream()?.info.metadata.all())
        })?;
        self.add("set_metadata", |_, state, (namespace, key, value): (LuaString, LuaString, Value)| {
            let writer = &mut state.metadata_writer;
            let namespace = writer.text(&namespace)?;
            let key = writer.text(&key)?;

            // The depth starts at 0: the value is not inside any table.
            let value = writer.value(&value, 0)?;
            state.stream()?.info.metadata.insert(&namespace, &key, value);
            Ok(())
        })
    }

    fn add_utilities(&self, log_name: Option<Arc<str>>) -> mlua::Result<()> {
        self.add("log", move |lua, state, (level, message): (String, LuaString)| {
            if let Some(script) = &log_name {
                state.budget.charge(lua, LOG_STEPS)?;
                log(script, &level, &printable(&message.as_bytes()));
            }
            Ok(())
        })?;
        self.add("base64_encode", |_, _, bytes: LuaString| Ok(BASE64_STANDARD.encode(&*bytes.as_bytes())))?;
        self.add("base64_decode", |lua, _, text: LuaString| {
            BASE64_STANDARD.decode(&*text.as_bytes()).ok().map(|bytes| lua.create_string(bytes)).transpose()
        })?;

        // Returns the Unix time in microseconds, as a string.
        self.add("microseconds", |_, _, ()| {
            Ok(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros().to_string())
        })
    }
}

/// A Lua list with these strings.
fn string_list<'s>(lua: &Lua, items: impl Iterator<Item = &'s [u8]>) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    for item in items {
        table.raw_push(lua.create_string(item)?)?;
    }
    Ok(table)
}

/// Copies a body that a script has made. Fails if it is too long.
fn copy_body(bytes: &LuaString) -> mlua::Result<Bytes> {
    let bytes = bytes.as_bytes();
    if bytes.len() > MAX_BODY_BYTES {
        return Err(mlua::Error::runtime(format!("the body is longer than {MAX_BODY_BYTES} bytes")));
    }
    Ok(Bytes::copy_from_slice(&bytes))
}

#[allow(clippy::cognitive_complexity, reason = "a level must be a constant, so each has its own macro call")]
fn log(script: &str, level: &str, text: &str) {
    match level {
        "Trace" => tracing::trace!(script, text, "script log"),
        "Debug" => tracing::debug!(script, text, "script log"),
        "Info" => tracing::info!(script, text, "script log"),
        "Warn" => tracing::warn!(script, text, "script log"),
        _ => tracing::error!(script, text, "script log"),
    }
}

/// Records the reply of a script's `respond()`. `fields` has a string or a list of strings for each header name.
fn respond(lua: &Lua, state: &mut CallState, (fields, body): (Table, Option<LuaString>)) -> mlua::Result<()> {
    if !matches!(state.message, Some((Phase::Request, _))) {
        return Err(mlua::Error::runtime("respond not currently supported in the response path"));
    }

    let mut headers = HeaderMap::default();
    fields.for_each(|name: LuaString, values: Value| {
        let mut add = |value: LuaString| {
            headers.add(&name.as_bytes(), &value.as_bytes()).map_err(mlua::Error::external)
        };
        match values {
            Value::Table(values) => values.sequence_values().try_for_each(|value| add(value?)),
            value => add(lua.unpack(value)?),
        }
    })?;

    let status =
        reply_status(&headers).ok_or_else(|| mlua::Error::runtime(":status must be between 200-599"))?;
    let body = match &body {
        Some(body) => copy_body(body)?,
        None => Bytes::new(),
    };
    state.reply = Some(Reply { status, headers, body });
    Ok(())
}

/// The first `:status` of a reply. `None` unless it is a number from 200 to 599.
fn reply_status(headers: &HeaderMap) -> Option<u16> {
    let text = str::from_utf8(headers.values(":status").next()?).ok()?;
    text.parse().ok().filter(|status| (200..600).contains(status))
}

/// Implements `string.find` with a matcher that counts its steps and can be interrupted.
///
/// A malformed pattern raises no error here: the results are then `false` and the message. `syntax` says how to read
/// `pattern`: as `plain` text, as a `pattern`, or `detect` for plain text unless it has a special character.
fn find(
    lua: &Lua,
    state: &mut CallState,
    (subject, pattern, init, syntax): (LuaString, LuaString, i64, LuaString),
) -> mlua::Result<MultiValue> {
    let subject = subject.as_bytes();
    let pattern = pattern.as_bytes();
    let start = start_offset(init, subject.len());
    let is_plain = match &*syntax.as_bytes() {
        b"detect" => !pattern::has_special_characters(&pattern),
        syntax => syntax == b"plain",
    };

    let steps_before = state.budget.steps_left();
    let mut steps_left = steps_before;
    let outcome = if is_plain {
        Ok(pattern::find_plain(&subject, &pattern, start))
    } else {
        // The matcher counts steps in its own copy, `steps_left`, and they are charged below. Meanwhile it calls back
        // regularly. Charging 0 steps there checks the time limit, and lets a long match be interrupted.
        let mut last_check = Ok(());
        let outcome = pattern::find_with_checks(&subject, &pattern, start, &mut steps_left, &mut || {
            last_check = state.budget.charge(lua, 0);
            last_check.is_ok()
        });
        last_check?;
        outcome
    };
    state.budget.charge(lua, steps_before - steps_left)?;

    let found = match outcome {
        Ok(Some(found)) => found,
        // `OutOfSteps` needs no error here: if the steps ran out, `charge` has already failed above.
        Ok(None) | Err(PatternError::OutOfSteps) => return Value::Nil.into_lua_multi(lua),
        Err(PatternError::Malformed(message)) => return (false, message).into_lua_multi(lua),
    };

    // Lua's positions count from 1, and its ranges include their end.
    let mut results = (found.range.start + 1, found.range.end).into_lua_multi(lua)?;
    for capture in found.captures {
        results.push_back(match capture {
            Capture::Text(range) => Value::String(lua.create_string(subject.get(range).unwrap_or_default())?),
            Capture::Position(index) => lua.pack(index + 1)?,
        });
    }
    Ok(results)
}

/// The offset for the `init` argument of `string.find`, which counts from 1, or from the end if it is negative.
fn start_offset(init: i64, length: usize) -> usize {
    let distance = usize::try_from(init.unsigned_abs()).unwrap_or(usize::MAX);
    let start = if init < 0 { length.saturating_sub(distance) } else { distance.saturating_sub(1) };
    start.min(length)
}
