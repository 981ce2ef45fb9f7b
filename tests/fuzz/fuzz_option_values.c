/* Durations and freely chosen names.  A label is printable UTF-8 within its limit, and is its own label. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "conf/duration.h"
#include "needle/check.h"
#include "needle/label.h"
#include "needle/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = size > 0 ? strndup((const char *)data, size) : strdup("");
    char label[24], again[sizeof label];
    double ms;

    CHECK(text != NULL);
    if (duration_parse_ms(text, &ms))
        CHECK(isfinite(ms) && (ms >= 0 || text[0] == '-'));
    free(text);

    label_text(bytes_of(data, size), label, sizeof label);
    for (size_t i = 0, n; label[i] != '\0'; i += n) {
        n = utf8_length((const unsigned char *)label + i, strlen(label + i));
        CHECK(n > 0 && (unsigned char)label[i] >= ' ');
    }
    label_text(bytes_str(label), again, sizeof again);
    CHECK(strcmp(label, again) == 0);
    return 0;
}
