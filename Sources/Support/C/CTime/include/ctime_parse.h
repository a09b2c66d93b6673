#pragma once

#include <time.h>

/// strptime(3), which Swift's Glibc module does not declare.
const char *martlet_strptime(const char *text, const char *format, struct tm *parts);
