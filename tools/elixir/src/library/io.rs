//! The `IO` module. Output is passed to the host.

use super::inspect::inspected;
use super::support::argument;
use super::text::{chardata, iodata, to_string};
use super::{Context, Task, natives};
use crate::exception::Exception;
use crate::value::Value;

/// Accepts only the standard devices.
fn check_device(cx: &Context<'_>, device: &Value) -> Result<(), Exception> {
    if device.is_atom("stdio") || device.is_atom("standard_io") || device.is_atom("stderr") {
        return Ok(());
    }
    Err(Exception::argument(format!("cannot write to {}: only :stdio and :stderr are supported", cx.show(device))))
}

/// Returns the bytes that `IO.puts` or `IO.write` should print.
fn output_bytes(cx: &Context<'_>, arguments: &[Value]) -> Result<Vec<u8>, Exception> {
    let data = match arguments {
        [device, data] => {
            check_device(cx, device)?;
            data
        }
        _ => &arguments[0],
    };
    let mut out = Vec::new();
    if data.as_list().is_some() && chardata(cx, data, &mut out)? {
        return Ok(out);
    }
    Ok(to_string(cx, data)?.as_bytes().unwrap_or_default().to_vec())
}

/// Implements `IO.inspect/1..3`, which prints a value and returns it.
fn inspect(cx: &Context<'_>, arguments: &[Value]) -> Result<Task, Exception> {
    let (value, options) = match arguments {
        [value] => (value.clone(), Value::empty_list()),
        [value, options] => (value.clone(), options.clone()),
        _ => {
            check_device(cx, &arguments[0])?;
            (argument(arguments, 1), argument(arguments, 2))
        }
    };
    let label = super::kernel::access(cx, &options, &Value::static_atom("label"), &Value::NIL)?;
    let mut text = Vec::new();
    if !label.is_nil() {
        text.extend_from_slice(to_string(cx, &label)?.as_bytes().unwrap_or_default());
        text.extend_from_slice(b": ");
    }
    let options = cx.heap.list_onto(vec![cx.heap.pair(Value::static_atom("pretty"), Value::TRUE)], options);
    text.extend_from_slice(inspected(cx, &value, &options)?.as_bytes());
    text.push(b'\n');
    Ok(Task::Output(text, value))
}

natives! { "IO";
    "puts" 1..2 heavy => Task |cx, arguments| {
        let mut text = output_bytes(cx, &arguments)?;
        text.push(b'\n');
        Ok(Task::Output(text, Value::OK))
    },
    "write" 1..2 heavy => Task |cx, arguments| Ok(Task::Output(output_bytes(cx, &arguments)?, Value::OK)),
    "inspect" 1..3 heavy => Task |cx, arguments| inspect(cx, &arguments),
    "dbg" 2 heavy => Task |cx, arguments| {
        let mut text = arguments[1].as_bytes().unwrap_or_default().to_vec();
        text.extend_from_slice(cx.show(&arguments[0]).as_bytes());
        text.push(b'\n');
        Ok(Task::Output(text, argument(&arguments, 0)))
    },
    "iodata_to_binary" 1 heavy => Pure |cx, arguments| {
        let mut out = Vec::new();
        match iodata(cx, &arguments[0], &mut out)? {
            true => Ok(cx.heap.binary(out)),
            false => Err(Exception::bad_argument(1, "not an iodata term")),
        }
    },
    "iodata_length" 1 heavy => Pure |cx, arguments| {
        let mut out = Vec::new();
        match iodata(cx, &arguments[0], &mut out)? {
            true => Ok(Value::count(out.len())),
            false => Err(Exception::bad_argument(1, "not an iodata term")),
        }
    },
    "chardata_to_string" 1 heavy => Pure |cx, arguments| {
        let mut out = Vec::new();
        match chardata(cx, &arguments[0], &mut out)? {
            true => Ok(cx.heap.binary(out)),
            false => Err(cx.clause_error("IO.chardata_to_string", arguments)),
        }
    },
}
