mod api_client;
mod server_address;
mod source;
