#include "net/text/reporter.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "needle/check.h"
#include "net/text/jsonw.h"
#include "net/text/number_text.h"

#define OMISSION " [...]"
#define COMMAND_START ": dfs "

/* The length of the text up to the last complete sentence or clause within `most` bytes, or else up to the last word. */
static size_t complete_length(const char *text, size_t most)
{
    size_t clause = 0, word = 0;

    for (size_t i = 0; i < most; i++) {
        if (strncmp(text + i, COMMAND_START, strlen(COMMAND_START)) == 0) { /* it is kept whole, or left out */
            size_t end = i + strcspn(text + i, "\n");

            if (end >= most)
                return clause != 0 ? clause : i;
            clause = i = end;
        } else if (text[i] == '\n' || (text[i + 1] == ' ' && (text[i] == ';' || text[i] == '.'))) {
            clause = i + (text[i] == '.');
        } else if (text[i] == ' ') {
            word = i;
        }
    }
    return clause != 0 ? clause : word;
}

void sentence_trim(char *text, size_t cap)
{
    if (cap <= sizeof OMISSION || strlen(text) + 1 < cap)
        return;
    size_t n = complete_length(text, cap - sizeof OMISSION - 1);
    bool ends_line = text[n] == '\n';

    memcpy(text + n, OMISSION, sizeof OMISSION);
    if (ends_line)
        text[n] = '\n';
}

void reportf(const struct reporter *reporter, const char *fmt, ...)
{
    char text[SENTENCE_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    sentence_trim(text, sizeof text);
    reporter->say(reporter->arg, text);
}

void report_to_json(void *jsonw, const char *text)
{
    jsonw_string(jsonw, bytes_str(text));
}

struct phrase phrase_time(uint64_t wall_s)
{
    time_t then = (time_t)wall_s;
    struct phrase out = {""};
    struct tm tm = {0};

    gmtime_r(&then, &tm);
    strftime(out.text, sizeof out.text, "%F %T UTC", &tm);
    return out;
}

struct phrase phrase_span(uint64_t seconds)
{
    static const struct {
        uint64_t s;
        const char *name;
    } units[] = {{86400, "days"}, {3600, "h"}, {60, "min"}, {1, "s"}};
    size_t unit = 0;

    while (units[unit].s > 1 && seconds < 2 * units[unit].s)
        unit++;
    return phrase_count(seconds / units[unit].s, units[unit].name, units[unit].name);
}

struct phrase phrase_since(const struct reporter *reporter, uint64_t then_s)
{
    struct phrase out;

    snprintf(out.text, sizeof out.text, "since %.32s (%.32s)", phrase_time(then_s).text,
             phrase_span(reporter->now_s > then_s ? reporter->now_s - then_s : 0).text);
    return out;
}

struct phrase phrase_bytes(uint64_t bytes)
{
    static const char *const units[] = {"KiB", "MiB", "GiB", "TiB", "PiB"};
    struct phrase out;
    uint64_t unit_bytes = 1024;
    size_t unit = 0;

    if (bytes < 1024)
        return phrase_count(bytes, "byte", "bytes");
    while (unit + 1 < ARRAY_LEN(units) && bytes / unit_bytes >= 1024) {
        unit++;
        unit_bytes *= 1024;
    }
    uint64_t tenths = bytes % unit_bytes * 10 / unit_bytes;
    snprintf(out.text, sizeof out.text, "%" PRIu64 ".%" PRIu64 " %s", bytes / unit_bytes, tenths, units[unit]);
    return out;
}

struct phrase phrase_count(uint64_t n, const char *one, const char *many)
{
    struct phrase out;

    snprintf(out.text, sizeof out.text, "%" PRIu64 " %s", n, n == 1 ? one : many);
    return out;
}

struct phrase phrase_number(uint64_t n)
{
    char digits[NUMBER_TEXT_MAX];
    struct phrase out = {""};

    for (size_t i = 0, at = 0, count = number_text_u64(n, digits); i < count; i++) {
        if (i > 0 && (count - i) % 3 == 0)
            out.text[at++] = ',';
        out.text[at++] = digits[i];
    }
    return out;
}

struct phrase phrase_blobs(uint64_t n)
{
    return phrase_count(n, "blob", "blobs");
}

struct phrase phrase_files(uint64_t n)
{
    struct phrase out;

    snprintf(out.text, sizeof out.text, "%.32s %s", phrase_number(n).text, n == 1 ? "file" : "files");
    return out;
}
