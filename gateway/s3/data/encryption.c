/* The encryption headers of requests and responses, and the keys of bodies that follow from them. */
#include <sodium.h>

#include "gateway/s3/data/context.h"
#include "gateway/s3/data/data.h"
#include "gateway/s3/data/key_agreement.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define SSE "x-amz-server-side-encryption"
#define SOURCE_SSE "x-amz-copy-source-server-side-encryption"
#define ALGORITHM BYTES_LIT("AES256")
#define COMPARISON_WAIT_MS 10000u

/* The keys of a request for one body.  They are wiped when it ends. */
struct request_keys {
    struct s3_cleanup cleanup;
    struct s3_body_key body;
    uint8_t customer[CIPHER_KEY_BYTES];
};

struct customer_headers {
    struct bytes algorithm, key, md5;
};

static void wipe_keys(struct s3_cleanup *cleanup)
{
    struct request_keys *k = CONTAINER_OF(cleanup, struct request_keys, cleanup);

    sodium_memzero(&k->body, sizeof k->body);
    sodium_memzero(k->customer, sizeof k->customer);
}

static struct request_keys *new_keys(struct s3_request *r)
{
    struct request_keys *k = s3_alloc(r, sizeof *k);

    if (k != NULL) {
        k->cleanup.run = wipe_keys;
        s3_add_cleanup(r, &k->cleanup);
    }
    return k;
}

/* Returns whether the request has any of them. */
static bool find_customer_headers(const struct s3_request *r, bool is_copy_source, struct customer_headers *out)
{
    out->algorithm = s3_header(r, is_copy_source ? SOURCE_SSE "-customer-algorithm" : SSE "-customer-algorithm");
    out->key = s3_header(r, is_copy_source ? SOURCE_SSE "-customer-key" : SSE "-customer-key");
    out->md5 = s3_header(r, is_copy_source ? SOURCE_SSE "-customer-key-md5" : SSE "-customer-key-md5");
    return out->algorithm.p != NULL || out->key.p != NULL || out->md5.p != NULL;
}

static bool read_customer_key(struct s3_request *r, const struct customer_headers *h, uint8_t key[CIPHER_KEY_BYTES])
{
    uint8_t claimed[MD5_BYTES], actual[MD5_BYTES];
    struct md5 md5;
    size_t n;

    if (!r->sender.is_secure && !r->sender.is_local)
        return s3_failf(r, S3_INVALID_REQUEST, "A request with a customer's encryption key must use TLS.");
    if (h->algorithm.p == NULL || h->key.p == NULL || h->md5.p == NULL)
        return s3_failf(r, S3_INVALID_ARGUMENT, "A customer's encryption key needs three headers: the algorithm, key and key MD5.");
    if (!bytes_eq(h->algorithm, ALGORITHM))
        return s3_fail(r, S3_INVALID_ENCRYPTION_ALGORITHM);
    if (sodium_base642bin(key, CIPHER_KEY_BYTES, h->key.p, h->key.n, NULL, &n, NULL, sodium_base64_VARIANT_ORIGINAL) != 0 ||
        n != CIPHER_KEY_BYTES)
        return s3_failf(r, S3_INVALID_ARGUMENT, "The customer's encryption key must be 32 bytes in base64.");
    md5_init(&md5);
    md5_update(&md5, bytes_of(key, CIPHER_KEY_BYTES));
    md5_final(&md5, actual);
    sodium_memzero(&md5, sizeof md5);
    if (!md5_from_base64(h->md5, claimed) || memcmp(claimed, actual, MD5_BYTES) != 0)
        return s3_failf(r, S3_INVALID_ARGUMENT, "The customer's encryption key does not match its MD5.");
    return true;
}

/* ---- new bodies ---- */

static bool check_method(struct s3_request *r, struct bytes method, bool has_customer_key)
{
    bool is_kms = bytes_has_iprefix(method, BYTES_LIT("aws:kms"));
    bool has_kms_headers = s3_header(r, SSE "-aws-kms-key-id").p != NULL || s3_header(r, SSE "-context").p != NULL;

    if (method.p != NULL && has_customer_key)
        return s3_failf(r, S3_INVALID_ARGUMENT, "A request cannot have both " SSE " and a customer's encryption key.");
    if (is_kms)
        return s3_failf(r, S3_NOT_IMPLEMENTED, "This server does not implement SSE-KMS. Use AES256 or a customer's key.");
    if (has_kms_headers)
        return s3_failf(r, S3_INVALID_ARGUMENT, "A KMS key or context needs SSE-KMS, which this server does not implement.");
    if (method.p != NULL && !bytes_eq(method, ALGORITHM))
        return s3_failf(r, S3_INVALID_ARGUMENT, "The only supported value of " SSE " is AES256.");
    return true;
}

bool s3_awaits_key_comparison(const struct s3_request *r)
{
    return key_agreement_is_pending() && (r->http->head.method == HTTP_PUT || r->http->head.method == HTTP_POST) &&
           r->bucket != NULL && (r->bucket->encrypts || s3_header(r, SSE).p != NULL) && r->key[0] != '\0' &&
           clock_mono_ms() < r->http->start_ns / NS_PER_MS + COMPARISON_WAIT_MS;
}

/* Without a customer's key, the first master key that all gateways have wraps it. */
static bool set_cipher(struct s3_request *r, S3__Object *object, const struct s3_body_key *key, const uint8_t *customer_key)
{
    if (customer_key == NULL && key_agreement_is_pending())
        return s3_failf(r, S3_SERVICE_UNAVAILABLE, "SSE-S3 is not available until the leader has compared the gateways' keys.");
    uint32_t index = key_agreement_index();

    if (customer_key == NULL && index >= r->gateway->data->keys.count)
        return s3_failf(r, S3_SERVICE_UNAVAILABLE, "SSE-S3 is not available, because the gateways have no key in common.");
    struct master_key *master = customer_key == NULL ? &r->gateway->data->keys.keys[index] : NULL;
    S3__Cipher *cipher = arena_message(&r->arena, &s3__cipher__descriptor);
    uint8_t *wrapped = arena_alloc(&r->arena, WRAPPED_KEY_BYTES);

    if (cipher == NULL || wrapped == NULL ||
        cipher_wrap_key(customer_key != NULL ? customer_key : master->bytes, key, wrapped) != 0)
        return s3_fail(r, S3_SLOW_DOWN);
    cipher->is_customers = customer_key != NULL;
    cipher->wrapped_key = (ProtobufCBinaryData){WRAPPED_KEY_BYTES, wrapped};
    if (customer_key == NULL)
        cipher->key_id = (ProtobufCBinaryData){MASTER_KEY_ID_BYTES, master->id};
    object->cipher = cipher;
    return true;
}

bool s3_share_body_key(struct s3_request *r, S3__Object *object, const struct s3_body_key *key)
{
    CHECK(key == NULL || r->gateway->data->keys.count != 0);
    return key == NULL || set_cipher(r, object, key, NULL);
}

bool s3_new_body_key(struct s3_request *r, S3__Object *object, struct s3_body_key **key)
{
    struct bytes method = s3_header(r, SSE);
    struct customer_headers headers;
    bool is_customers = find_customer_headers(r, false, &headers);

    *key = NULL;
    object->cipher = NULL;
    if (!check_method(r, method, is_customers))
        return false;
    if (r->bucket->binding != NULL && (is_customers || method.p != NULL))
        return s3_failf(r, S3_NOT_IMPLEMENTED, "A bucket that serves the files of a file system cannot encrypt them.");
    if (is_customers && r->bucket->customer_keys == S3__CUSTOMER_KEYS__BLOCKED)
        return s3_failf(r, S3_ACCESS_DENIED, "The bucket's encryption settings block uploads with a customer's key (SSE-C).");
    if (!is_customers && method.p == NULL && (!r->bucket->encrypts || r->bucket->binding != NULL))
        return true;
    if (!is_customers && r->gateway->data->keys.count == 0)
        return s3_failf(r, S3_NOT_IMPLEMENTED, "SSE-S3 is not available, because the gateway was started without -s3.keyFile.");

    struct request_keys *k = new_keys(r);
    if (k == NULL || (is_customers && !read_customer_key(r, &headers, k->customer)))
        return false;
    rand_bytes(&k->body, sizeof k->body);
    *key = &k->body;
    return set_cipher(r, object, &k->body, is_customers ? k->customer : NULL);
}

/* ---- bodies that exist ---- */

static bool fail_without_master_key(struct s3_request *r)
{
    static struct log_gate gate;
    uint64_t more;

    if (log_every(&gate, TROUBLE_LOG_MS, &more))
        log_error("cannot decrypt an S3 object: -s3.keyFile does not have the key that it was encrypted with");
    return s3_failf(r, S3_INTERNAL_ERROR, "The object is encrypted with a key that the gateway's key file does not have.");
}

bool s3_open_body_key(struct s3_request *r, const S3__Object *object, bool is_copy_source, struct s3_body_key **key)
{
    const S3__Cipher *cipher = object->cipher;
    bool is_customers = cipher != NULL && cipher->is_customers;
    bool is_read = r->http->head.method == HTTP_GET || r->http->head.method == HTTP_HEAD;
    struct customer_headers headers;

    *key = NULL;
    if (is_read && s3_header(r, SSE).p != NULL)
        return s3_failf(r, S3_INVALID_ARGUMENT, "The header " SSE " is not allowed in a read.");
    if (find_customer_headers(r, is_copy_source, &headers) != is_customers)
        return s3_failf(r, S3_INVALID_REQUEST, "%s",
                        is_customers ? "The object is encrypted with a customer's key, which the request must provide."
                                     : "The object is not encrypted with a customer's key.");
    if (cipher == NULL)
        return true;

    const struct master_key *master = master_keys_find(&r->gateway->data->keys, bytes_of(cipher->key_id.data, cipher->key_id.len));
    if (!is_customers && master == NULL)
        return fail_without_master_key(r);

    struct request_keys *k = new_keys(r);
    if (k == NULL || (is_customers && !read_customer_key(r, &headers, k->customer)))
        return false;

    struct bytes wrapped = bytes_of(cipher->wrapped_key.data, cipher->wrapped_key.len);
    int rc = cipher_unwrap_key(is_customers ? k->customer : master->bytes, wrapped, &k->body);
    if (rc == DFS_ENOMEM)
        return s3_fail(r, S3_SLOW_DOWN);
    if (rc != 0 && is_customers)
        return s3_failf(r, S3_INVALID_ARGUMENT, "The customer's key is not the one that the object is encrypted with.");
    if (rc != 0)
        return fail_without_master_key(r);
    *key = &k->body;
    return true;
}

void s3_put_cipher_headers(struct s3_request *r, const S3__Object *object)
{
    if (object->cipher == NULL)
        return;
    if (!object->cipher->is_customers) {
        http_reply_own_header(r->http, BYTES_LIT(SSE), ALGORITHM);
        return;
    }
    struct bytes md5 = s3_header(r, SSE "-customer-key-md5");
    http_reply_own_header(r->http, BYTES_LIT(SSE "-customer-algorithm"), ALGORITHM);
    if (md5.p != NULL)
        http_reply_header(r->http, SSE "-customer-key-MD5", md5);
}
