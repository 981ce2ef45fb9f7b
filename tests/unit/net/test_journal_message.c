/* The messages of /journal keep the texts that other releases send and expect. */
#include "tests/unit/net/unit.h"

#include "needle/err.h"
#include "net/cluster/journal_message.h"
#include "net/http/http_util.h"

/* It has a field of each type. */
#define REQUEST                                                                                                                    \
    "op=commit&release=true&id=00000000000000ab&name=disk%2D1&epoch=4611686018427387903&address=a%3A1&leaseMs=4294967295"          \
    "&root=3%2C01637037d6"

static struct journal_message m;

static int decode(const char *form)
{
    struct http_params params;

    http_params_init(&params);
    assert_int_equal(http_params_parse(&params, bytes_str(form)), 0);
    int rc = journal_request_decode(&params, &m);

    http_params_release(&params);
    return rc;
}

static void a_request_keeps_its_text(void **)
{
    struct text_buffer form = {0};

    assert_int_equal(decode(REQUEST), 0);
    assert_true(m.release && m.reg.id == 0xab && m.reg.lease_ms == UINT32_MAX && m.reg.root.volume_id == 3);
    m.reg.epoch = UINT64_MAX; /* is lowered to the maximum */
    journal_request_encode(&m, &form);
    assert_string_equal(form.data, REQUEST);
    text_release(&form);
}

static void a_response_keeps_its_text(void **)
{
    struct journal_message back = {0};
    struct bytes json;
    struct jsonw w;

    assert_int_equal(decode(REQUEST), 0);
    jsonw_init(&w, false);
    journal_response_encode(&m, &w);
    assert_int_equal(jsonw_done(&w, &json), 0);
    struct bytes part =
        BYTES_LIT("\"register\":{\"id\":\"00000000000000ab\",\"name\":\"disk-1\",\"kind\":0,\"epoch\":4611686018427387903,"
                  "\"address\":\"a:1\",\"leaseMs\":4294967295,\"version\":0,\"root\":\"3,01637037d6\",");

    assert_non_null(memmem(json.p, json.n, part.p, part.n));
    assert_int_equal(journal_response_decode(json, &back), 0);
    assert_memory_equal(&back.reg, &m.reg, sizeof m.reg);
    jsonw_release(&w);
}

static void invalid_values_are_rejected(void **)
{
    static const char *const forms[] = {
        "op=get&id=10000000000000000",     "op=get&leaseMs=4294967296", "op=get&name=%FF", "op=get&force=1", "op=get&root=3",
        "op=get&epoch=4611686018427387904"};

    for (size_t i = 0; i < ARRAY_LEN(forms); i++)
        assert_int_equal(decode(forms[i]), DFS_EINVAL);
    assert_string_equal(m.error, "the parameter epoch has an invalid value");
    assert_int_equal(decode("op=get&address=a%FF"), 0);
    assert_string_equal(m.reg.address, "a?");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_keeps_its_text),
        cmocka_unit_test(a_response_keeps_its_text),
        cmocka_unit_test(invalid_values_are_rejected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
