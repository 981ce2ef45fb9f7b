/* OpenSSL's random bytes, and the cost of its handshakes.  Its own generator mixes in the pid, addresses and the processor's cycle
 * counter. */
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <sys/random.h>

#include "tests/sim/preload.h"

/* Python loads the library into a private scope, where REAL() does not look. */
static void *find_in(const char *file, const char *name)
{
    void *library = dlopen(file, RTLD_LAZY | RTLD_NOLOAD);
    void *function = dlsym(library != NULL ? library : RTLD_NEXT, name);

    if (function == NULL)
        world_fail("a function of %s is missing", file);
    return function;
}

static void *find_in_libcrypto(const char *name)
{
    return find_in("libcrypto.so." OPENSSL_MSTR(OPENSSL_SHLIB_VERSION), name);
}

/* Computing takes no virtual time.  But under a CPU limit, handshakes are what matters most. */
EXPORT SSL *SSL_new(SSL_CTX *context)
{
    static __typeof__(SSL_new) *real;

    if (real == NULL)
        real = find_in("libssl.so." OPENSSL_MSTR(OPENSSL_SHLIB_VERSION), __func__);
    if (is_simulated() && self->process->millicpus != 0)
        spend(world->handshake_ns, __func__);
    return real(context);
}

static int random_bytes(unsigned char *out, int n)
{
    return getrandom(out, (size_t)n, 0) == n;
}

static int random_status(void)
{
    return 1;
}

static void replace_generator(void)
{
    static const RAND_METHOD method = {.bytes = random_bytes, .pseudorand = random_bytes, .status = random_status};
    int (*set_method)(const RAND_METHOD *) = find_in_libcrypto("RAND_set_rand_method");

    if (set_method(&method) != 1)
        world_fail("OpenSSL's generator cannot be replaced");
}

/* libssl asks for the ciphers and the configuration when it is initialized, which precedes every key and handshake. */
EXPORT int OPENSSL_init_crypto(uint64_t options, const OPENSSL_INIT_SETTINGS *settings)
{
    static const uint64_t options_of_libssl = OPENSSL_INIT_ADD_ALL_CIPHERS | OPENSSL_INIT_LOAD_CONFIG;
    static __typeof__(OPENSSL_init_crypto) *real;
    static bool is_replaced;

    if (real == NULL)
        real = find_in_libcrypto(__func__);
    int rc = real(options, settings);

    if (rc == 1 && self != NULL && !is_replaced && (options & options_of_libssl) == options_of_libssl) {
        is_replaced = true;
        replace_generator();
    }
    return rc;
}
