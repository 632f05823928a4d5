//! Compares the replaced library functions with LuaJIT's own.

use std::time::Duration;

use super::{Interpreter, Limits, Progress, call, on_request};

/// Applies each function to pseudo-random arguments, and returns the results as lines.
const CASES: &str = r#"
local seed = 1
local function pick(list)
  seed = seed * 16807 % 2147483647
  return list[seed % #list + 1]
end
local function join(pieces, counts)
  local text = ""
  for _ = 1, pick(counts) do text = text .. pick(pieces) end
  return text
end
local function show(ok, ...)
  local text = ok and "" or "error"
  for index = 1, ok and select('#', ...) or 0 do text = text .. "|" .. tostring((select(index, ...))) end
  return text
end
local function all_matches(subject, pattern)
  local text = ""
  for first, second in subject:gmatch(pattern) do text = text .. first .. "," .. tostring(second) .. ";" end
  return text
end
local ITEMS = { "a", "a", "b", ".", ".", "%a", "%D", "%s", "%p", "%z", "[ab]", "[^a]", "[a-c]", "[]]", "[%d-]", "[", "]", "*",
  "*", "+", "-", "?", "((.)b?)", ")", "()", "(a*)", "(.)", "%1", "%2", "%b()", "%b", "%f[%w]", "%f", "^", "$", "%", "%." }
local lines = {}
for _ = 1, 4000 do
  local subject = join({ "a", "a", "b", "c", "1", " ", "(", ")", "]", "-", "^", "." }, { 0, 1, 3, 5, 8 })
  local pattern, init = join(ITEMS, { 0, 1, 2, 2, 3, 4, 5 }), pick({ 1, 1, 1, 0, 2, -2, 20, -20 })
  local replacement = pick({ "", "x", "%0%1", "<%2>", "%%", 7, { a = "A", b = false }, string.upper })
  lines[#lines + 1] = table.concat({
    subject, pattern, init,
    show(pcall(string.find, subject, pattern, init)),
    show(pcall(string.find, subject, pattern, init, true)),
    show(pcall(string.match, subject, pattern, init)),
    show(pcall(all_matches, subject, pattern)),
    show(pcall(string.gsub, subject, pattern, replacement, pick({ 0, 1, 20, 20, 20 }))),
  }, "  ")
end
local list = { 3, 1 }
table.insert(list, 2)
table.insert(list, 1, 5)
lines[#lines + 1] = table.concat(list)
table.sort(list)
return table.concat(lines, "\n") .. table.concat(list)
"#;

#[test]
fn the_replaced_functions_give_the_results_of_luajits() {
    let expected: String = mlua::Lua::new().load(CASES).eval().unwrap();
    let script = on_request(&format!("handle:respond({{[':status'] = 200}}, (function() {CASES} end)())"));
    let limits = Limits { steps: u64::MAX, time: Duration::from_secs(600), ..Limits::DEFAULT };
    let outcome = call(&Interpreter::load(&script, limits).unwrap());
    let Ok(Progress::Responded(reply)) = outcome else { panic!("{outcome:?}") };
    let actual = str::from_utf8(&reply.body).unwrap();
    assert_eq!(actual.lines().count(), 4001);
    for (actual, expected) in actual.lines().zip(expected.lines()) {
        assert_eq!(actual, expected);
    }
}
