#include "gateway/s3/base/xml_reading.h"

#include <stdarg.h>
#include <stdio.h>

bool xml_reject(struct xml_reading *x, enum s3_error error, const char *fmt, ...)
{
    va_list args;

    x->error = error;
    va_start(args, fmt);
    vsnprintf(x->message, sizeof x->message, fmt, args);
    va_end(args);
    return false;
}

static bool is_expected(const struct xml_node *node, const char *const *names)
{
    size_t n = strlen(node->name);

    for (; *names != NULL; names++)
        if (strncmp(*names, node->name, n) == 0 && ((*names)[n] == '+' || (*names)[n] == '\0'))
            return (*names)[n] == '+' || xml_next(node) == NULL;
    return false;
}

#define INSTEAD_OF_TRANSITIONS " An operator can move old data to slower disks with `dfs collection set -coldAfter`."

bool xml_expect(struct xml_reading *x, const struct xml_node *parent, const char *const *names)
{
    static const char *const lacking[] = {
        "CloudFunctionConfiguration",
        "DefaultEventHold",
        "EventBridgeConfiguration",
        "EventHold",
        "EventHoldDuration",
        "NoncurrentVersionTransition",
        "TopicConfiguration",
        "Transition",
        NULL,
    };

    if (parent != NULL && parent->text[strspn(parent->text, " \t\r\n")] != '\0')
        return xml_reject(x, S3_MALFORMED_XML, "<%.100s> takes elements, not text.", parent->name);
    for (const struct xml_node *node = parent != NULL ? parent->child : NULL; node != NULL; node = node->next) {
        if (is_one_of(bytes_str(node->name), lacking))
            return xml_reject(x, S3_NOT_IMPLEMENTED, "This server does not implement <%s>.%s", node->name,
                              strstr(node->name, "Transition") != NULL ? INSTEAD_OF_TRANSITIONS : "");
        if (!is_expected(node, names))
            return xml_reject(x, S3_MALFORMED_XML, "<%.100s> is unexpected or repeated in <%.100s>.", node->name, parent->name);
    }
    return true;
}
