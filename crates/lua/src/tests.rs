//! Tests of the sandbox and its limits. `testing/e2e` compares the script API with Envoy's.

mod library;
mod preemption;

use std::rc::Rc;
use std::time::Duration;

use portcullis_model::{LuaScript, ScriptAccess};

use crate::validation::sample;
use crate::{Body, Coverage, Interpreter, Limits, Phase, Progress, ScriptError, check_syntax, validate};

/// With time to spare, so that a busy machine does not decide which limit is exceeded.
const LIMITS: Limits = Limits { steps: 200_000, time: Duration::from_secs(600), memory_bytes: 4 << 20 };

fn script(source: &str) -> LuaScript {
    LuaScript {
        name: "default/p/0".into(),
        source: source.into(),
        context: None,
        access: ScriptAccess::default(),
    }
}

fn on_request(body: &str) -> LuaScript {
    script(&format!("function envoy_on_request(handle) {body} end"))
}

fn call(interpreter: &Rc<Interpreter>) -> Result<Progress, ScriptError> {
    interpreter.call(Phase::Request, sample(Phase::Request))?.resume()
}

fn run(body: &str, limits: Limits) -> Result<Progress, ScriptError> {
    call(&Interpreter::load(&on_request(body), limits)?)
}

#[test]
fn nothing_outside_the_sandbox_can_be_reached_and_the_error_names_the_call() {
    for (body, call) in [
        ("io.open('data')", "io.open('data')"),
        ("io.popen('true')", "io.popen"),
        ("os.getenv('HOME')", "os.getenv('HOME')"),
        ("os.execute('true')", "os.execute"),
        ("require('ffi')", "require('ffi')"),
        ("debug.sethook()", "debug.sethook"),
        ("jit.on()", "jit.on"),
        ("package.loadlib('a', 'b')", "package.loadlib"),
        ("loadstring('return 1')", "loadstring"),
        ("('').dump(print)", "string.dump"),
        ("getfenv(0)", "getfenv"),
        ("newproxy(true)", "newproxy"),
        ("coroutine.wrap(print)", "coroutine.wrap"),
        ("handle:httpCall('a', {}, '', 1)", "httpCall"),
        ("pcall(handle.clearRouteCache, handle)", "clearRouteCache"),
    ] {
        let expected = ScriptError::Unavailable(format!("{call} is not available to scripts"));
        assert_eq!(run(body, LIMITS), Err(expected));
    }
}

#[test]
fn bytecode_is_not_loaded() {
    let expected = ScriptError::Syntax("attempt to load a binary chunk (mode is 't')".into());
    assert_eq!(Interpreter::load(&script("\x1bLJ\x02"), LIMITS).err(), Some(expected));
}

#[test]
fn the_step_limit_cannot_be_evaded() {
    for body in [
        "while true do end",
        "::again:: goto again",
        "local function again() return again() end again()",
        "while true do pcall(function() while true do end end) end",
        "xpcall(function() while true do end end, function() while true do end end)",
        "xpcall(error, function() while true do end end)",
        "while true do pcall(table.sort, {2, 1}, function() while true do end end) end",
        "pcall(string.find, ('a'):rep(200), '.-.-.-.-.-.-b')",
        "('a'):rep(40):match(('a?'):rep(40) .. ('a'):rep(40))",
        "('a'):rep(5000):gsub('a*b', '')",
        "for _ in ('('):rep(5000):gmatch('%b()') do end",
        "local list = {('a'):rep(7000):byte(1, -1)} for _ = 1, 100 do table.sort(list, math.randomseed) end",
        "table.insert({}, -2^31, 0)",
        "table.move({}, 1, 2^31 - 2, 2)",
        "while true do handle:logTrace('') end",
    ] {
        assert_eq!(run(body, LIMITS), Err(ScriptError::Steps(200_000)), "{body}");
    }
    let top_level = Interpreter::load(&script("while true do end"), LIMITS);
    assert_eq!(top_level.err(), Some(ScriptError::Steps(200_000)));
}

#[test]
fn the_memory_limit_cannot_be_evaded() {
    for body in [
        "string.rep('a', 2^30)",
        "while true do pcall(string.rep, 'a', 2^30) end",
        "local text = 'a' while true do text = text .. text end",
        "local all = {} while true do all[#all + 1] = ('a'):rep(10000) .. #all end",
        "local text = ('a'):rep(500000) while true do text = handle:base64Escape(text) end",
        "table.concat({1, 2, 3, 4, 5, 6, 7, 8, 9}, ('a'):rep(2^20))",
    ] {
        assert_eq!(run(body, LIMITS), Err(ScriptError::Memory), "{body}");
    }
}

#[test]
fn garbage_does_not_exhaust_the_memory() {
    let body = "local text = ('a'):rep(300000) for count = 1, 200 do local copy = text .. count end";
    assert_eq!(run(body, LIMITS), Ok(Progress::Finished));
}

#[test]
fn slow_instructions_are_stopped_by_the_time_limit() {
    let limits = Limits { steps: u64::MAX, time: Duration::from_millis(20), ..LIMITS };
    let body = "local text = ('a'):rep(500000) while true do text:upper() end";
    assert_eq!(run(body, limits), Err(ScriptError::Time(limits.time)));
}

#[test]
fn recursion_through_library_functions_does_not_overflow_the_stack() {
    for body in [
        "local function again() table.sort({2, 1}, again) end again()",
        "local t = setmetatable({}, {__tostring = function(t) return ('%s'):format(t) .. '' end}) tostring(t)",
    ] {
        assert_eq!(run(body, LIMITS), Err(ScriptError::Stack), "{body}");
    }
}

#[test]
fn what_a_script_writes_is_valid_and_bounded() {
    let metadata = "handle:streamInfo():dynamicMetadata():set('a', 'b', t)";
    for (body, message) in [
        ("handle:headers():add('a b', '1')", "invalid header name a b"),
        ("handle:headers():add('a', '1\\r\\nb: 2')", "invalid header value for a"),
        (
            "while true do handle:headers():add('a', '1') end",
            "the script set more than 131072 bytes of headers",
        ),
        ("handle:respond({[':status'] = '101'})", ":status must be between 200-599"),
        (&format!("local t = {{}} t.t = t {metadata}"), "the metadata is nested too deeply"),
        (
            &format!("local t = 1 for _ = 1, 30 do t = {{t, t}} end {metadata}"),
            "the script set more than 131072 bytes of metadata",
        ),
        ("error(setmetatable({}, {__tostring = print}))", "the script raised an error that is not a string"),
        ("error()", "the script raised an error that is not a string"),
        ("error('two\\nlines')", "script:1: two lines"),
    ] {
        assert_eq!(run(body, LIMITS), Err(ScriptError::Runtime(message.into())), "{body}");
    }
}

#[test]
fn globals_last_between_calls_and_belong_to_one_interpreter() {
    let counter =
        on_request("count = (count or 0) + 1 string.count = count error('call ' .. string.count, 0)");
    let [one, other] = [(); 2].map(|()| Interpreter::load(&counter, LIMITS).unwrap());
    let outcomes = [&one, &one, &other].map(|interpreter| call(interpreter).unwrap_err().to_string());
    assert_eq!(outcomes, ["call 1", "call 2", "call 1"]);
}

#[test]
fn thousands_of_calls_can_wait_for_their_own_bodies() {
    let echo = on_request(
        "local body = handle:body() handle:respond({[':status'] = 200}, body:getBytes(0, body:length()))",
    );
    let interpreter = Interpreter::load(&echo, Limits { memory_bytes: 32 << 20, ..LIMITS }).unwrap();
    let mut calls: Vec<_> =
        (0..9000).map(|_| interpreter.call(Phase::Request, sample(Phase::Request)).unwrap()).collect();
    for call in &mut calls {
        assert_eq!(call.resume(), Ok(Progress::NeedsBody));
    }
    for (number, mut call) in calls.into_iter().enumerate().step_by(1000) {
        call.set_body(Body { data: number.to_string().into(), ..Body::default() });
        let Ok(Progress::Responded(reply)) = call.resume() else { panic!("call {number} did not respond") };
        assert_eq!(reply.body, number.to_string());
    }
}

#[test]
fn an_interpreter_that_exceeded_a_limit_runs_nothing_more() {
    let once = on_request("if not started then started = true while true do end end");
    let interpreter = Interpreter::load(&once, LIMITS).unwrap();
    assert_eq!([call(&interpreter), call(&interpreter)], [(); 2].map(|()| Err(ScriptError::Steps(200_000))));
    assert!(interpreter.has_exceeded_limit());
}

#[test]
fn validation_reports_the_errors_that_do_not_depend_on_the_request() {
    let envoy_only = "verifySignature is only available with the Envoy engine";
    let undefined = "script:1: attempt to call global 'missing' (a nil value)";
    let unknown = "Unknown is not available to scripts";
    for (body, native, envoy) in [
        ("handle:body():setBytes('a')", None, None),
        ("handle:headers():get('x-user'):lower()", None, None),
        ("missing()", Some(undefined), Some(undefined)),
        ("handle:headers():get('a') handle:Unknown()", Some(unknown), Some(unknown)),
        ("handle:verifySignature()", Some(envoy_only), None),
    ] {
        let outcomes = [false, true].map(|is_for_envoy| validate(&on_request(body), is_for_envoy));
        let messages = outcomes.map(|outcome| outcome.err().map(|error| error.to_string()));
        assert_eq!(messages, [native, envoy].map(|message| message.map(str::to_owned)), "{body}");
    }
    assert_eq!(validate(&script("local a = 1"), true), Err(ScriptError::NoEntryPoint));
}

#[test]
fn validation_stops_after_a_fixed_amount_of_work() {
    let long = "local text = ('a'):rep(2^20)";
    for (body, expected) in [
        ("for _ = 1, 10000 do end", Coverage::Complete),
        ("for _ = 1, 100 do handle:logInfo('a') end", Coverage::Complete),
        (&format!("{long} text:upper()"), Coverage::Complete),
        ("while true do end", Coverage::Partial),
        ("while true do pcall(function() while true do end end) end", Coverage::Partial),
        ("('a'):rep(200):find('.-.-.-.-.-.-b')", Coverage::Partial),
        // These have few instructions, but slow ones.
        ("for _ = 1, 200 do string.rep('a', 2^20) end", Coverage::Partial),
        (&format!("{long} for _ = 1, 200 do text:upper() end"), Coverage::Partial),
        (&format!("{long} for _ = 1, 200 do local _ = text < text end"), Coverage::Partial),
        (&format!("for _ = 1, 200 do tonumber('{}') end", "1".repeat(1 << 20)), Coverage::Partial),
    ] {
        assert_eq!(validate(&on_request(body), false), Ok(expected), "{body:.80}");
    }
    let top_level = script("function envoy_on_request() end while true do end");
    assert_eq!(validate(&top_level, false), Ok(Coverage::Partial));
    assert_eq!(validate(&on_request("string.rep('a', 2^30)"), false), Err(ScriptError::Memory));
}

#[test]
fn validation_accepts_allowed_files_and_variables_without_reading_them() {
    let access = ScriptAccess::Sandboxed { paths: vec!["/data".into()], variables: vec!["REGION".into()] };
    for (call, is_accepted) in [
        ("io.open('/data/a')", true),
        ("io.lines('/data')", true),
        ("os.getenv('REGION')", true),
        ("io.open('/database')", false),
        ("io.open('/data/../other')", false),
        ("io.open('/data/..\\0')", false),
        ("os.getenv('HOME')", false),
    ] {
        let script =
            LuaScript { access: access.clone(), ..on_request(&format!("{call} error('it returned')")) };
        assert_eq!(validate(&script, true).is_ok(), is_accepted, "{call}");
    }
}

#[test]
fn a_syntax_check_runs_nothing() {
    assert_eq!(check_syntax("while true do end function envoy_on_request() require('json') end"), Ok(()));
    assert_eq!(
        check_syntax("if a"),
        Err(ScriptError::Syntax("script:1: 'then' expected near '<eof>'".into()))
    );
    assert_eq!(check_syntax("local a"), Err(ScriptError::NoEntryPoint));
}
