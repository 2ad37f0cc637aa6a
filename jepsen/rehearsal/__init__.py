"""The production rehearsal: see jepsen/rehearse."""
