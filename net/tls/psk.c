/* Gives OpenSSL a pre-shared key, which it takes in the form of a session. */
#include "net/tls/psk.h"

#include <string.h>

#define EXCHANGE_SLOT 1 /* of the ex_data; context.c has the first */

static SSL_SESSION *as_session(SSL *ssl, const struct tls_psk *key)
{
    static const unsigned char aes_128_gcm_sha256[] = {0x13, 0x01};
    const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, aes_128_gcm_sha256);
    SSL_SESSION *session = cipher != NULL ? SSL_SESSION_new() : NULL;

    if (session != NULL && SSL_SESSION_set1_master_key(session, key->secret, sizeof key->secret) == 1 &&
        SSL_SESSION_set_cipher(session, cipher) == 1 && SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1)
        return session;
    SSL_SESSION_free(session);
    return NULL;
}

/* OpenSSL uses the first key that it gets, and asks for a later one only if that does not fit the cipher. */
static int find_session(SSL *ssl, const unsigned char *identity, size_t identity_bytes, SSL_SESSION **out)
{
    struct psk_exchange *x = SSL_get_ex_data(ssl, EXCHANGE_SLOT);

    x->is_offered = true;
    *out = NULL;
    if (!x->find(bytes_of(identity, identity_bytes), &x->key))
        return 1;
    *out = as_session(ssl, &x->key);
    return *out != NULL;
}

/* A hash is given after the server has asked for another ClientHello. */
static int use_session(SSL *ssl, const EVP_MD *hash, const unsigned char **identity, size_t *identity_bytes, SSL_SESSION **out)
{
    const struct psk_exchange *x = SSL_get_ex_data(ssl, EXCHANGE_SLOT);

    if (hash != NULL && EVP_MD_get_type(hash) != NID_sha256)
        return 0;
    *identity = (const unsigned char *)x->key.identity;
    *identity_bytes = strlen(x->key.identity);
    *out = as_session(ssl, &x->key);
    return *out != NULL;
}

static bool fits_key(const SSL_CIPHER *cipher)
{
    return SSL_CIPHER_get_kx_nid(cipher) == NID_kx_any && EVP_MD_get_type(SSL_CIPHER_get_handshake_digest(cipher)) == NID_sha256;
}

bool psk_lacks_suite(const SSL *ssl)
{
    const STACK_OF(SSL_CIPHER) *own = SSL_get_ciphers(ssl);
    const SSL_CIPHER *chosen = SSL_get_pending_cipher(ssl);

    for (int i = 0; chosen == NULL && i < sk_SSL_CIPHER_num(own); i++)
        if (fits_key(sk_SSL_CIPHER_value(own, i)))
            return false;
    return chosen == NULL || !fits_key(chosen);
}

bool psk_attach(SSL *ssl, struct psk_exchange *x)
{
    static const unsigned char context[] = "psk"; /* a server that verifies certificates accepts no session without one */

    if (SSL_set_ex_data(ssl, EXCHANGE_SLOT, x) != 1)
        return false;
    if (x->find == NULL) {
        SSL_set_psk_use_session_callback(ssl, use_session);
        return SSL_set_min_proto_version(ssl, TLS1_3_VERSION) == 1;
    }
    SSL_set_psk_find_session_callback(ssl, find_session);
    return SSL_set_session_id_context(ssl, context, sizeof context) == 1;
}
