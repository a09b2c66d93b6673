// The web UI under /ui/, embedded in kvserver.
//
// The files in Files/ are plain HTML, CSS and JavaScript modules, which are served unchanged. They
// use only the JSON gateway, and app.js is the entry point.
#pragma once

#include <stddef.h>

typedef struct {
    /// The path below /ui/.
    const char *_Nonnull name;
    const unsigned char *_Nonnull bytes;
    size_t count;
} martlet_web_asset;

/// Returns all files, and stores their number in `count`.
const martlet_web_asset *_Nonnull martlet_web_assets(size_t *_Nonnull count);
