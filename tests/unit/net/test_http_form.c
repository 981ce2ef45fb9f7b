/* Parameters in a form body, beside those of the query; what is no plain write. */
#include <stdlib.h>
#include "tests/unit/net/unit.h"

#include "needle/err.h"
#include "net/http/http_form.h"

static struct http_head head;

static struct http_head *head_of(const char *text)
{
    static char kept[2048];
    size_t scanned = 0;
    int status = 0;
    snprintf(kept, sizeof kept, "%s\r\n", text);
    assert_int_equal(http_parse_request(bytes_str(kept), &scanned, &head, &status), 0);
    return &head;
}

#define POST "POST /dir/assign?count=2&q=1 HTTP/1.1\r\nHost: h\r\n"

static void test_urlencoded(void **)
{
    struct http_params p;
    http_params_init(&p);
    head_of(POST "Content-Type: Application/x-www-form-urlencoded; charset=UTF-8\r\n");
    assert_true(http_has_form(&head));
    assert_int_equal(http_form_parse(&p, &head, bytes_str("count=5&collection=a+b")), 0);
    assert_bytes(http_params_get(&p, "count"), "5");
    assert_bytes(http_params_get(&p, "collection"), "a b");
    assert_bytes(http_params_get(&p, "q"), "1");
    assert_int_equal(p.count, 4);
    http_params_release(&p);
    assert_int_equal(http_form_parse(&p, &head, BYTES_NONE), 0);
    assert_int_equal(p.count, 2);
    http_params_release(&p);
}

static void test_multipart(void **)
{
    struct http_params p;
    http_params_init(&p);
    head_of(POST "Content-Type: multipart/form-data; boundary=B\r\n");
    assert_true(http_has_form(&head));
    assert_int_equal(http_form_parse(&p, &head, bytes_str(
        "--B\r\nContent-Disposition: form-data; name=\"count\"\r\n\r\n5\r\n"
        "--B\r\nContent-Disposition: form-data; name=\"a&b=\"\r\n\r\n1+1=2 & 50%\r\n\r\n"
        "--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"x\"\r\n\r\nnot this\r\n"
        "--B\r\n\r\nnor this\r\n"
        "--B\r\nContent-Disposition: form-data; name=\"empty\"\r\n\r\n\r\n--B--\r\n")), 0);
    assert_int_equal(p.count, 5);
    assert_bytes(http_params_get(&p, "count"), "2"); /* the query's first */
    assert_bytes(p.v[2].value, "5");
    assert_bytes(http_params_get(&p, "a&b="), "1+1=2 & 50%\r\n");
    assert_non_null(http_params_get(&p, "empty").p);
    http_params_release(&p);
    assert_int_equal(http_form_parse(&p, &head, bytes_str("--B\r\n\r\nno end")), DFS_EPROTO);
    http_params_release(&p);
    head_of(POST "Content-Type: multipart/form-data\r\n");
    assert_int_equal(http_form_parse(&p, &head, bytes_str("--B--")), DFS_EPROTO);
    http_params_release(&p);
}

static void test_no_form(void **)
{
    assert_false(http_has_form(head_of("GET / HTTP/1.1\r\nHost: h\r\nContent-Type: application/x-www-form-urlencoded\r\n")));
    assert_false(http_has_form(head_of("POST / HTTP/1.1\r\nHost: h\r\nContent-Type: text/plain\r\n")));
    assert_false(http_has_form(head_of("POST / HTTP/1.1\r\nHost: h\r\n")));
}

static void test_write_refusal(void **)
{
    static const struct {
        const char *head;
        int status;
    } t[] = {
        {"PUT / HTTP/1.1\r\nHost: h\r\n", 0},
        {"PUT / HTTP/1.0\r\nContent-Length: 0\r\n", 0},
        {"PUT / HTTP/1.0\r\n", 411},
        {"POST / HTTP/1.0\r\n", 411},
        {"DELETE / HTTP/1.0\r\n", 0},
        {"PUT / HTTP/1.0\r\nContent-Length: 3\r\nContent-Range: bytes 0-2/5\r\n", 400},
        {"PUT / HTTP/1.0\r\nContent-Length: 3\r\nContent-Range: bytes 2-4/5\r\n", 400},
        {"PUT / HTTP/1.0\r\nContent-Length: 3\r\nContent-Range: bytes 0-2/*\r\n", 400},
        {"PUT / HTTP/1.0\r\nContent-Length: 3\r\nContent-Range: bytes */5\r\n", 400},
        {"PUT / HTTP/1.0\r\nContent-Length: 3\r\nContent-Range: x\r\n", 400},
        {"PUT / HTTP/1.0\r\nContent-Length: 3\r\ncontent-range: Bytes 0-2/3\r\n", 0},
        {"PUT / HTTP/1.1\r\nHost: h\r\nIf-None-Match: *\r\n", 501},
        {"PUT / HTTP/1.1\r\nHost: h\r\nIf-Match: \"1\"\r\n", 501},
        {"DELETE / HTTP/1.1\r\nHost: h\r\nIF-UNMODIFIED-SINCE: x\r\n", 501},
        {"PUT / HTTP/1.1\r\nHost: h\r\nIf-Modified-Since: x\r\n", 0}, /* of reads only */
    };
    const char *why;
    for (size_t i = 0; i < ARRAY_LEN(t); i++)
        if (http_write_refusal(head_of(t[i].head), &why) != t[i].status)
            fail_msg("not %d: %s", t[i].status, t[i].head);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_urlencoded), cmocka_unit_test(test_multipart), cmocka_unit_test(test_no_form),
        cmocka_unit_test(test_write_refusal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
