"""The random operator (docs/internals/jepsen.md): any documented command or start flag, at any time, in any order."""
