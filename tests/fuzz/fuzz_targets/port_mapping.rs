//! Answers of routers.

#![no_main]
