//! Conversion between JSON and Lua values, for dynamic metadata and the filter context.

use mlua::{Lua, LuaString, Table, Value as LuaValue};
use serde_json::{Map, Value};

use crate::limits::{ENTRY_OVERHEAD_BYTES, MAX_METADATA_DEPTH, MAX_WRITTEN_BYTES};

pub(crate) fn to_lua(lua: &Lua, value: &Value) -> mlua::Result<LuaValue> {
    Ok(match value {
        Value::Null => LuaValue::Nil,
        Value::Bool(value) => LuaValue::Boolean(*value),
        Value::Number(number) => LuaValue::Number(number.as_f64().unwrap_or_default()),
        Value::String(text) => LuaValue::String(lua.create_string(text)?),
        Value::Array(items) => {
            let table = lua.create_table()?;
            for (index, item) in (1..).zip(items) {
                table.raw_seti(index, to_lua(lua, item)?)?;
            }
            LuaValue::Table(table)
        }
        Value::Object(fields) => {
            let table = lua.create_table()?;
            for (key, field) in fields {
                table.raw_set(key.as_str(), to_lua(lua, field)?)?;
            }
            LuaValue::Table(table)
        }
    })
}

/// Converts the Lua values that one call writes to the metadata into JSON, and limits their total size.
///
/// Lua's memory limit does not bound that size. A table can refer to another table many times at little cost, but JSON
/// needs a full copy for each reference.
#[derive(Default)]
pub(crate) struct JsonWriter {
    written_bytes: usize,
}

impl JsonWriter {
    /// Converts a string. Fails if the call has written too much.
    pub(crate) fn text(&mut self, text: &LuaString) -> mlua::Result<String> {
        self.charge_bytes(text.as_bytes().len())?;
        Ok(text.to_string_lossy())
    }

    /// Converts a value that is inside `depth` tables. Fails if JSON cannot hold it, or the call has written too much.
    pub(crate) fn value(&mut self, value: &LuaValue, depth: usize) -> mlua::Result<Value> {
        self.charge_bytes(ENTRY_OVERHEAD_BYTES)?;
        Ok(match value {
            LuaValue::Nil => Value::Null,
            LuaValue::Boolean(value) => (*value).into(),
            LuaValue::Integer(number) => (*number).into(),
            LuaValue::Number(number) => (*number).into(),
            LuaValue::String(text) => self.text(text)?.into(),
            LuaValue::Table(table) if depth < MAX_METADATA_DEPTH => self.table(table, depth + 1)?,
            LuaValue::Table(_) => return Err(mlua::Error::runtime("the metadata is nested too deeply")),
            other => {
                return Err(mlua::Error::runtime(format!("metadata cannot hold a {}", other.type_name())));
            }
        })
    }

    /// Converts a table. As in Envoy, it becomes a JSON array if it has an element at index 1, and an object otherwise.
    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<Value> {
        if table.raw_len() > 0 {
            return (1..=table.raw_len()).map(|index| self.value(&table.raw_get(index)?, depth)).collect();
        }
        let mut fields = Map::new();
        table.for_each(|key: LuaString, field: LuaValue| {
            fields.insert(self.text(&key)?, self.value(&field, depth)?);
            Ok(())
        })?;
        Ok(fields.into())
    }

    fn charge_bytes(&mut self, bytes: usize) -> mlua::Result<()> {
        self.written_bytes += bytes;
        if self.written_bytes > MAX_WRITTEN_BYTES {
            return Err(mlua::Error::runtime(format!(
                "the script set more than {MAX_WRITTEN_BYTES} bytes of metadata"
            )));
        }
        Ok(())
    }
}
