#include "net/tls/openssl.h"

#include <malloc.h>
#include <pthread.h>
#include <string.h>

#include "net/sys/sanitizers.h"

/* Memory excluded from core dumps, for private keys: those of the certificates, and one of 32 bytes for each connection. */
#define SECURE_HEAP_BYTES ((size_t)16 << 20)
#define SECURE_HEAP_UNIT 32

/* LeakSanitizer does not scan the secure heap, and would report everything referenced from it as leaked. */
#define HAS_SECURE_HEAP (!HAS_ASAN)

/* OpenSSL's decoders free their copies of a key without wiping them. */
static thread_local bool wiping;

static void free_wiped(void *p, const char *, int)
{
    if (wiping && p != NULL)
        explicit_bzero(p, malloc_usable_size(p));
    free(p);
}

EVP_PKEY *openssl_read_key(int fd)
{
    static char no_passphrase[] = ""; /* else OpenSSL would ask the terminal for one */
    BIO *file = BIO_new_fd(fd, BIO_NOCLOSE);

    wiping = true;
    EVP_PKEY *key = file != NULL ? PEM_read_bio_PrivateKey(file, NULL, NULL, no_passphrase) : NULL;
    wiping = false;
    BIO_free(file);
    return key;
}

static bool is_initialized;

static void initialize(void)
{
    (void)CRYPTO_set_mem_functions(NULL, NULL, free_wiped); /* too late only where another library uses OpenSSL */
    /* No cleaning up at exit: other threads may still be inside the library. */
    is_initialized = (!HAS_SECURE_HEAP || CRYPTO_secure_malloc_init(SECURE_HEAP_BYTES, SECURE_HEAP_UNIT) != 0) &&
                     OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT | OPENSSL_INIT_LOAD_SSL_STRINGS, NULL) == 1;
}

const char *openssl_init(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, initialize);
    return is_initialized ? NULL : "OpenSSL cannot be initialized";
}

const char *openssl_reason(void)
{
    unsigned long first = ERR_peek_error();
    const char *text = ERR_SYSTEM_ERROR(first) ? strerror(ERR_GET_REASON(first)) : ERR_reason_error_string(first);

    ERR_clear_error();
    return text != NULL ? text : "OpenSSL gives no reason";
}
