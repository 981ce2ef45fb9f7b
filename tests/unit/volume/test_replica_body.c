/* The body that is sent to a replica carries all that the primary decided, and no content can end it early. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/http/http_util.h"
#include "net/http/multipart.h"
#include "net/sys/rand.h"
#include "volume/replica/replica_body.h"

#define REQUEST_MAX 16384u

static struct needle sample(void)
{
    struct needle n = {
        .flags = NEEDLE_HAS_NAME | NEEDLE_HAS_MIME | NEEDLE_HAS_LAST_MODIFIED | NEEDLE_HAS_TTL | NEEDLE_HAS_PAIRS | NEEDLE_COMPRESSED,
        .name = BYTES_LIT("a \"b\".txt"),
        .mime = BYTES_LIT("text/plain"),
        .pairs = BYTES_LIT("{\"Color\":\"red\",\"Shape\":\"ro\\u00fcnd\",\"Bad\":\"a\\r\\nX-Evil: 1\"}"),
        .last_modified_s = 1500000000,
        .ttl = {5, TTL_DAY},
    };
    return n;
}

/* One request in one text, and its head as the other end reads it. */
struct request {
    char text[REQUEST_MAX], name[REPLICA_TEXT_MAX], type[REPLICA_TEXT_MAX];
    struct bytes headers, body;
    struct http_head head;
};

static void make(struct request *q, struct replica_body *b, bool bare)
{
    const struct bytes *pieces;
    struct bytes headers;
    uint32_t count;
    size_t n, scanned = 0;
    int status;

    assert_int_equal(replica_body_request(b, bare, &headers, &pieces, &count), 0);
    n = (size_t)snprintf(q->text, sizeof q->text, "POST /3,01 HTTP/1.1\r\nHost: a\r\n");
    q->headers = bytes_of(q->text + n, headers.n);
    memcpy(q->text + n, headers.p, headers.n);
    n += headers.n;
    memcpy(q->text + n, "\r\n", 2);
    n += 2;
    q->body = bytes_of(q->text + n, 0);
    for (uint32_t i = 0; i < count; i++) {
        memcpy(q->text + n, pieces[i].p, pieces[i].n);
        n += pieces[i].n;
        q->body.n += pieces[i].n;
    }
    assert_int_equal(http_parse_request(bytes_of(q->text, n), &scanned, &q->head, &status), 0);
}

static bool has(struct bytes text, const char *s)
{
    return memmem(text.p, text.n, s, strlen(s)) != NULL;
}

static void test_headers(void **)
{
    static struct request q;
    struct needle n = sample();
    struct bytes data = BYTES_LIT("x");
    for (int bare = 0; bare < 2; bare++) {
        struct replica_body b = {0};
        assert_int_equal(replica_body_init(&b, &n, "", &data, 1, 1, 0), 0);
        make(&q, &b, bare != 0);
        assert_true(has(q.headers, "X-Dfs-Flags: 3f\r\n"));
        assert_true(has(q.headers, "Seaweed-Color: red\r\n"));
        assert_true(has(q.headers, "Seaweed-Shape: ro\xc3\xbcnd\r\n"));
        assert_false(has(q.headers, "X-Evil")); /* a value cannot become a header */
        replica_body_release(&b);
    }
}

/* ---- as a form, read back by the very parser that a server uses ---- */
struct seen {
    char name[300], type[300], data[512];
    size_t n;
    bool gzip;
};

static int on_part(void *arg, const struct multipart_part *part)
{
    struct seen *s = arg;
    memset(s, 0, sizeof *s);
    if (part->filename.n > 0)
        memcpy(s->name, part->filename.p, part->filename.n);
    if (part->content_type.n > 0)
        memcpy(s->type, part->content_type.p, part->content_type.n);
    s->gzip = bytes_eq(part->content_encoding, BYTES_LIT("gzip"));
    return 0;
}

static int on_data(void *arg, struct bytes data, size_t *taken)
{
    struct seen *s = arg;
    assert_true(s->n + data.n < sizeof s->data);
    memcpy(s->data + s->n, data.p, data.n);
    s->n += data.n;
    *taken = data.n;
    return 0;
}

static void round_trip(const struct needle *n, const struct bytes *data, uint32_t count, struct seen *s, char boundary[128])
{
    static const struct multipart_ops ops = {.part = on_part, .data = on_data};
    static struct request q;
    struct replica_body b = {0};
    struct multipart *m;
    size_t used, len;

    assert_int_equal(replica_body_init(&b, n, "", data, count, 0, 0), 0);
    make(&q, &b, false);
    assert_false(replica_body_is_bare(&q.head));
    assert_true(http_value_param(http_header_get(&q.head, "Content-Type"), "boundary", boundary, &len));
    assert_int_equal(multipart_new(bytes_of(boundary, len), &ops, s, &m), 0);
    assert_int_equal(multipart_feed(m, q.body, &used), 0);
    assert_int_equal(multipart_end(m), 0);
    multipart_free(m);
    replica_body_release(&b);
}

static void test_form(void **)
{
    struct needle n = sample();
    struct bytes data[2] = {BYTES_LIT("\r\n--"), BYTES_LIT("data")};
    struct seen s;
    char boundary[128];
    round_trip(&n, data, 2, &s, boundary);
    assert_string_equal(s.name, "a \"b\".txt");
    assert_string_equal(s.type, "text/plain");
    assert_true(s.gzip);
    assert_int_equal(s.n, 8);
    assert_memory_equal(s.data, "\r\n--data", 8);

    n.name = n.mime = BYTES_NONE;
    n.flags = 0;
    round_trip(&n, data, 0, &s, boundary);
    assert_string_equal(s.name, "");
    assert_string_equal(s.type, "");
    assert_false(s.gzip);
    assert_int_equal(s.n, 0);

    /* Texts that somebody else stored end no line either. */
    n.name = BYTES_LIT("a\r\n\r\nb");
    n.mime = BYTES_LIT("a/b\r\n\r\n");
    round_trip(&n, data, 2, &s, boundary);
    assert_string_equal(s.name, "a____b");
    assert_string_equal(s.type, "");
    assert_int_equal(s.n, 8);
}

/* Whoever has seen every form so far can make no content that ends the next one. */
static void test_boundary(void **)
{
    struct needle n = sample();
    struct seen s;
    char boundary[128] = "", text[400] = "x", before[128];
    for (int i = 0; i < 20; i++) {
        struct bytes data = bytes_str(text);
        round_trip(&n, &data, 1, &s, boundary);
        assert_int_equal(s.n, data.n);
        assert_memory_equal(s.data, text, data.n);
        assert_string_not_equal(boundary, before);
        memcpy(before, boundary, sizeof before);
        snprintf(text, sizeof text, "%d\r\n--%s--\r\nmore\r\n--%s\r\nmore", i, boundary, boundary);
    }
}

/* ---- as bare bytes ---- */
static void test_bare(void **)
{
    static struct request q;
    char name[NEEDLE_NAME_MAX], type[NEEDLE_MIME_MAX];
    struct bytes data[2] = {BYTES_LIT("\r\n--"), BYTES_LIT("data")}, got_name, got_type;
    struct needle n = sample();
    for (int step = 0; step < 3; step++) {
        struct replica_body b = {0};
        for (size_t i = 0; i < sizeof name; i++) { /* every byte but NUL */
            name[i] = (char)(i + 1);
            type[i] = (char)(255 - i);
        }
        n.name = step == 0 ? n.name : step == 1 ? BYTES_NONE : bytes_of(name, sizeof name);
        n.mime = step == 0 ? BYTES_LIT("multipart/form-data; boundary=x") : step == 1 ? BYTES_NONE : bytes_of(type, sizeof type);
        assert_int_equal(replica_body_init(&b, &n, "", data, 2, 0, 0), 0);
        assert_int_equal(b.data_bytes, 8);
        make(&q, &b, true);
        assert_true(replica_body_is_bare(&q.head));
        assert_int_equal(http_header_get(&q.head, "Content-Type").n, 0);
        assert_true(bytes_eq(q.body, BYTES_LIT("\r\n--data")));
        assert_int_equal(replica_body_texts(&q.head, q.name, &got_name, q.type, &got_type), 0);
        assert_true(bytes_eq(got_name, n.name));
        assert_true(bytes_eq(got_type, n.mime));
        replica_body_release(&b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_headers),
        cmocka_unit_test(test_form),
        cmocka_unit_test(test_boundary),
        cmocka_unit_test(test_bare),
    };
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
