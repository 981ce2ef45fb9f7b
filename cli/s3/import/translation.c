/* Builds the JSON of translated policies, and translates their variables. */
#include "cli/s3/import/translation.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/s3/base/names.h"
#include "net/text/text_buffer.h"

void translation_lose(struct translation *t, const char *fmt, ...)
{
    va_list ap;

    if (t->loss[0] != '\0')
        return;
    va_start(ap, fmt);
    vsnprintf(t->loss, sizeof t->loss, fmt, ap);
    va_end(ap);
}

void translation_put(struct translation *t, json_t *object, const char *name, json_t *value)
{
    t->failed |= json_object_set_new(object, name, value) != 0;
}

void translation_push(struct translation *t, json_t *array, json_t *value)
{
    t->failed |= json_array_append_new(array, value) != 0;
}

static int order_by_text(const void *a, const void *b)
{
    return strcmp(json_string_value(*(json_t *const *)a), json_string_value(*(json_t *const *)b));
}

json_t *translation_sort(struct translation *t, json_t *array)
{
    size_t count = json_array_size(array);
    json_t **all = calloc(count + 1, sizeof(json_t *)), *sorted = json_array();

    t->failed |= all == NULL || array == NULL || sorted == NULL;
    if (all != NULL) {
        for (size_t i = 0; i < count; i++)
            all[i] = json_array_get(array, i);
        qsort(all, count, sizeof(json_t *), order_by_text);
        for (size_t i = 0; i < count; i++)
            if (i == 0 || !json_equal(all[i], all[i - 1]))
                translation_push(t, sorted, json_incref(all[i]));
    }
    free(all);
    json_decref(array);
    return sorted;
}

static bool describes_request(struct bytes variable)
{
    return is_one_of(variable,
                     NAMES("${aws:Referer}", "${aws:SourceIp}", "${aws:UserAgent}", "${aws:SecureTransport}", "${aws:CurrentTime}",
                           "${aws:EpochTime}", "${aws:principaltype}", "${s3:signatureversion}", "${s3:signatureAge}",
                           "${s3:authType}", "${s3:x-amz-content-sha256}", "${s3:LocationConstraint}"));
}

json_t *translate_variables(struct translation *t, const char *text, bool *is_wider)
{
    struct text_buffer out = {0};

    for (const char *start; (start = strstr(text, "${")) != NULL;) {
        const char *end = start + 2 + strcspn(start + 2, "$}");
        struct bytes variable = bytes_of(start, (size_t)(end - start) + (*end == '}'));

        text_append(&out, bytes_of(text, (size_t)(start - text)));
        text = start + variable.n;
        if (t->bucket == NULL && is_one_of(variable, NAMES("${aws:username}", "${aws:userid}"))) {
            text_append(&out, variable);
        } else if (t->bucket == NULL && bytes_eq(variable, BYTES_LIT("${" LDAP_USERNAME "}"))) {
            text_printf(&out, "${aws:username}");
        } else if (describes_request(variable)) {
            translation_lose(t, "the variable %.*s", (int)variable.n, variable.p);
            text_printf(&out, "*");
            *is_wider = true;
        } else {
            text_printf(&out, "${$}");
            text = start + 1;
        }
    }
    text_printf(&out, "%s", text);
    json_t *result = out.failed ? NULL : json_stringn(out.len != 0 ? out.data : "", out.len);
    text_release(&out);
    return result;
}
