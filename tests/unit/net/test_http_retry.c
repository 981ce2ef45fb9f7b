/* Tests what HTTP responses say about retrying. */
#include <stdlib.h>
#include "tests/unit/net/unit.h"

#include "net/http/http_retry.h"
#include "net/http/http_util.h"
#include "net/sys/clock.h"

static uint64_t asked(int status, const char *after)
{
    struct http_head head;
    char text[160];
    size_t scanned = 0;
    int n = snprintf(text, sizeof text, "HTTP/1.1 %d x\r\n%s%s%s\r\n", status, after != NULL ? "Retry-After: " : "",
                     after != NULL ? after : "", after != NULL ? "\r\n" : "");

    assert_int_equal(http_parse_response(bytes_of(text, (size_t)n), &scanned, &head), 0);
    return http_retry_after_ms(&head);
}

static void test_retry_after(void **)
{
    char date[HTTP_DATE_BYTES + 1];

    assert_int_equal(asked(503, "15"), 15000);
    assert_int_equal(asked(429, "120"), 120000);
    assert_int_equal(asked(503, "0"), 0);
    assert_int_equal(asked(503, NULL), 0);
    assert_int_equal(asked(503, ""), 0);
    assert_int_equal(asked(503, "soon"), 0);
    assert_int_equal(asked(503, "15 s"), 0);
    assert_int_equal(asked(503, "-1"), 0);
    assert_int_equal(asked(200, "15"), 0);
    assert_int_equal(asked(503, "99999999999999999999999999"), 86400000);
    http_date_format(clock_wall_s() + 100, date);
    assert_in_range(asked(503, date), 1000, 100000);
    http_date_format(clock_wall_s() - 100, date);
    assert_int_equal(asked(503, date), 0);
}

static void test_elsewhere(void **)
{
    static const struct {
        int status;
        const char *text;
        bool elsewhere;
    } row[] = {
        {201, "", false},
        {400, "", false},
        {404, "volume 3 not found", false},
        {409, "", false},
        {413, "", false},
        {429, "", true},
        {500, "volume 3 is read only", true},
        {503, "", true},
        {507, "{\"error\":\"volume 3 is full\"}", true},
        {500, "Content-MD5 did not match md5 of file data", false},
        {500, "wrong Checksum", false},
    };
    for (size_t i = 0; i < ARRAY_LEN(row); i++)
        assert_int_equal(http_write_elsewhere(row[i].status, bytes_str(row[i].text)), row[i].elsewhere);
    assert_in_range(http_elsewhere_after_ms(0), 1, 1000);
    assert_int_equal(http_elsewhere_after_ms(15000), 15000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_retry_after), cmocka_unit_test(test_elsewhere)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
