#!/usr/bin/env bash
# demo-picture.sh: turns what `make demo` prints, on standard input, into the picture of the README: the status and the pulled cable.
#   make demo | tools/demo-picture.sh >docs/images/demo.svg
set -euo pipefail

awk '
  /All of it on one screen/ { is_shown = 1 }
  /One address on all nodes/ { is_shown = 0 }
  is_shown {
    gsub(/\033\[[0-9;]*m/, "")
    if (length($0) > columns) columns = length($0)
    gsub(/&/, "\\&amp;")
    gsub(/</, "\\&lt;")
    lines[++count] = $0
  }
  END {
    width = columns * 7.3 + 32
    height = count * 16 + 28
    printf "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 %d %d\" width=\"%d\" font-family=\"monospace\" font-size=\"12\">\n", width, height, width
    print "<title>What make demo prints</title>"
    print "<rect width=\"100%\" height=\"100%\" rx=\"6\" fill=\"#1b1f24\"/>"
    for (row = 1; row <= count; row++) {
      if (lines[row] != "") printf "<text x=\"16\" y=\"%d\" fill=\"#e6edf3\" xml:space=\"preserve\">%s</text>\n", row * 16 + 10, lines[row]
    }
    print "</svg>"
  }'
