/* Formats into a copy, so that a line can quote itself. */
#include "net/text/error_line.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "needle/err.h"

int error_line_set(char line[ERROR_LINE_MAX], int rc, const char *fmt, ...)
{
    char copy[ERROR_LINE_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(copy, sizeof copy, fmt, ap);
    va_end(ap);
    memcpy(line, copy, strlen(copy) + 1);
    return rc;
}

int error_line_take(char line[ERROR_LINE_MAX], int rc, const char *why)
{
    return rc == 0 ? 0 : error_line_set(line, rc, "%s", why != NULL && why[0] != '\0' ? why : dfs_err_text(rc));
}
