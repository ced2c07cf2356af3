mod access;
mod api_server;
mod health_check;
