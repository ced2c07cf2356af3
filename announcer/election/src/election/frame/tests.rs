mod hello;
mod key;
