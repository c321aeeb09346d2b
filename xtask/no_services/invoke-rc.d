#!/bin/sh
# Starts and stops nothing. See ../src/apt.rs.
