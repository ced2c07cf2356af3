#!/bin/sh
# unoptimised-tests.sh RUSTC ARGUMENT...: cargo calls it in the place of the compiler (optimised.toml). A profile cannot tell a library from
# its unit tests, and optimising those takes four times as long as it saves in running them.
case " $* " in
  *' --test '*) exec "$@" -C opt-level=0 ;;
  *) exec "$@" ;;
esac
