/* Any bytes as JSON, YAML and dotenv: the entries are within their limits, and an error is one line. */
#include "conf/parsers/settings_formats.h"
#include "needle/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *on_entry(void *, const char *name, const char *value, unsigned)
{
    CHECK(strlen(name) < TOML_NAME_MAX && strlen(value) < TOML_VALUE_MAX);
    return NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    settings_parser *const parsers[] = {settings_parse_json, settings_parse_yaml, settings_parse_dotenv};

    for (size_t i = 0; i < ARRAY_LEN(parsers); i++) {
        unsigned line;
        const char *wrong = parsers[i](bytes_of(data, size), &line, on_entry, NULL);

        CHECK(wrong == NULL || strchr(wrong, '\n') == NULL);
    }
    return 0;
}
