mod patch;
mod term;
