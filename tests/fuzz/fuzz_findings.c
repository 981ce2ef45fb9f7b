/* Fuzzes the list of findings that another server sends. An accepted list can be printed in every format and is accepted again
 * when it is forwarded. */
#include "needle/check.h"
#include "net/health/findings_format.h"

#define NOW_S 1800000000u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct findings told, again;
    char brief[FINDINGS_BRIEF_MAX];
    struct text_buffer text = {0};
    struct bytes json;
    struct jsonw w;

    if (findings_parse(bytes_of(data, size), NOW_S, &told) != 0)
        return 0;
    findings_brief(&told, brief);
    findings_metrics(&told, "cluster", NOW_S, &text);
    text_release(&text);
    jsonw_init(&w, false);
    jsonw_object(&w);
    findings_json(&told, NOW_S, &w);
    jsonw_object_end(&w);
    CHECK(jsonw_done(&w, &json) == 0 && findings_parse(json, NOW_S, &again) == 0 && !findings_differ(&told, &again));
    jsonw_release(&w);
    return 0;
}
