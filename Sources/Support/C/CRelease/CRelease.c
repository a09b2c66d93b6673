#include "CRelease.h"

// Package.swift defines this from the environment. It is in C so that a new commit recompiles only
// this file.
#ifndef MARTLET_COMMIT
#define MARTLET_COMMIT ""
#endif

const char *martlet_commit(void) { return MARTLET_COMMIT; }
