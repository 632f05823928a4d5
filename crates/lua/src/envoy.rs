//! Wraps a script for Envoy's Lua filter. That filter has no sandbox, so the script is embedded as a string in Lua code
//! that loads it into ours.

use std::sync::Arc;

use portcullis_model::{LuaScript, ScriptAccess};

use crate::{Limits, SANDBOX};

const WRAPPER: &str = include_str!("lua/envoy.lua");

/// Source code for Envoy's Lua filter that runs the script with its [`access`](LuaScript::access), and responds with
/// 500 if it fails. Envoy accepts it even if the script is invalid.
#[must_use]
pub fn for_envoy(script: &LuaScript) -> String {
    let sandbox_fields = match &script.access {
        ScriptAccess::Sandboxed { paths, variables } => {
            format!(
                "paths = {}, variables = {}, max_steps = {}",
                list(paths),
                list(variables),
                Limits::DEFAULT.steps
            )
        }
        ScriptAccess::Unrestricted => String::new(),
    };
    let name = quoted(&script.name);
    let source = quoted(&script.source);
    format!(
        "local SCRIPT = {{ name = {name}, source = {source}, {sandbox_fields} }}\n\
         local function sandbox(...)\n{SANDBOX}end\n{WRAPPER}"
    )
}

/// A Lua table literal with these strings.
fn list(items: &[Arc<str>]) -> String {
    format!("{{ {} }}", items.iter().map(|item| quoted(item)).collect::<Vec<_>>().join(", "))
}

/// A Lua string literal.
fn quoted(text: &str) -> String {
    let mut literal = String::from('"');
    for character in text.chars() {
        match character {
            '\n' => literal.push_str("\\n"),
            // Lua's decimal escape. It is padded to three digits so that a digit after it is not read as part of it.
            '"' | '\\' | '\0'..='\x1f' => literal.push_str(&format!("\\{:03}", u32::from(character))),
            _ => literal.push(character),
        }
    }
    literal + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_can_end_its_literal() {
        let text = "\"]]\\\"\n\r\0 1\x1b2 é --";
        assert_eq!(mlua::Lua::new().load(format!("return {}", quoted(text))).eval::<String>().unwrap(), text);
    }
}
