// X.509 path validation by the BoringSSL inside swift-nio-ssl, whose Swift API can neither trust an
// intermediate CA nor report which certificate failed. No other target includes BoringSSL's
// headers.

#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// A parsed certificate. Immutable and safe to share between threads.
typedef struct martlet_certificate martlet_certificate;

/// Returns NULL if `der` is not a certificate.
martlet_certificate *martlet_certificate_parse(const uint8_t *der, size_t length);
void martlet_certificate_free(martlet_certificate *certificate);

/// Whether names, key identifiers and key usage allow `issuer` to have issued `subject`. Does not
/// check the signature.
bool martlet_certificate_may_issue(martlet_certificate *issuer, martlet_certificate *subject);

/// Whether the certificate is a CA's, or of version 1, which has no basic constraints.
bool martlet_certificate_may_be_ca(martlet_certificate *certificate);

/// The number of intermediate CAs allowed below the certificate; negative if unlimited.
long martlet_certificate_path_limit(martlet_certificate *certificate);

/// Validates signatures, validity periods, constraints and critical extensions of `count` >= 2
/// certificates, from the leaf to a trust anchor. Extended key usage and the anchor's own basic
/// constraints are left to the caller.
///
/// Returns NULL if the path is valid. Otherwise returns a static description and sets `failed` to
/// the index of the offending certificate.
const char *martlet_validate_path(
    martlet_certificate *const *path, size_t count, bool leaf_is_client, int64_t now,
    size_t *failed);
