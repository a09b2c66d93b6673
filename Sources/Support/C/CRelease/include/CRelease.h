#pragma once

/// The commit that this program was built from, or an empty string if it is unknown.
const char *martlet_commit(void);
