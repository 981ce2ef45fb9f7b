/* Fuzzes the requests and responses of /journal.  What decodes must keep its encoding through another round, and a response must
 * fit into the client's buffer. */
#include "needle/check.h"
#include "net/cluster/journal_message.h"
#include "net/http/http_util.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool recode_request(struct bytes form, struct text_buffer *out)
{
    struct journal_message m;
    struct http_params params;
    bool valid;

    http_params_init(&params);
    valid = http_params_parse(&params, form) == 0 && journal_request_decode(&params, &m) == 0;
    http_params_release(&params);
    if (valid)
        journal_request_encode(&m, out);
    return valid;
}

static bool recode_response(struct bytes json, struct text_buffer *out)
{
    static struct journal_register page[REGISTER_PAGE_MAX];
    static struct disk_key keys[REGISTER_KEYS_PAGE_MAX];
    struct journal_message m = {.page = page, .keys = keys};
    struct jsonw w;

    if (journal_response_decode(json, &m) != 0)
        return false;
    jsonw_init(&w, false);
    journal_response_encode(&m, &w);
    CHECK(jsonw_done(&w, &json) == 0 && json.n <= (m.page_count + m.key_count > 0 ? JOURNAL_PAGE_RESPONSE_MAX : JOURNAL_RESPONSE_MAX));
    text_append(out, json);
    jsonw_release(&w);
    return true;
}

static void check_stable(bool (*recode)(struct bytes in, struct text_buffer *out), struct bytes in)
{
    struct text_buffer once = {0}, twice = {0};

    if (recode(in, &once))
        CHECK(recode(bytes_of(once.data, once.len), &twice) && strcmp(once.data, twice.data) == 0);
    text_release(&once);
    text_release(&twice);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_stable(recode_request, bytes_of(data, size));
    check_stable(recode_response, bytes_of(data, size));
    return 0;
}
