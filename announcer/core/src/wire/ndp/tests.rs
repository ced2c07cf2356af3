mod ndp;
mod router;
