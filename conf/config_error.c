/* Prints configuration errors, without duplicates. */
#include "conf/config_error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "net/sys/log.h"
#include "net/text/printable.h"

#define TEXT_BYTES 10000u

static uint32_t printed[100]; /* checksums */
static size_t printed_count;
static bool to_log;
static char *kept_text; /* borrowed */
static size_t kept_cap;

static bool is_new(uint32_t sum)
{
    for (size_t i = 0; i < printed_count; i++)
        if (printed[i] == sum)
            return false;
    if (printed_count == ARRAY_LEN(printed))
        return false;
    printed[printed_count++] = sum;
    return true;
}

int config_error(const char *command, const char *where, const char *fmt, ...)
{
    char text[TEXT_BYTES] = "";
    va_list ap;

    if (where != NULL)
        snprintf(text, sizeof text / 2, "%s: ", where);
    va_start(ap, fmt);
    vsnprintf(text + strlen(text), sizeof text - strlen(text), fmt, ap);
    va_end(ap);
    if (kept_text != NULL) {
        snprintf(kept_text, kept_cap, "%s", text);
        return -1;
    }
    if (!is_new(crc32c(0, text, strlen(text))))
        return -1;
    if (to_log) {
        log_warning("%s", text);
        return -1;
    }
    fprintf(stderr, "dfs%s%s: ", command != NULL ? " " : "", command != NULL ? command : "");
    printable_write(stderr, bytes_str(text));
    fputc('\n', stderr);
    return -1;
}

void config_errors_to_log(void)
{
    printed_count = 0;
    to_log = true;
    kept_text = NULL;
}

void config_errors_to_text(char *out, size_t cap)
{
    kept_text = out;
    kept_cap = cap;
}
