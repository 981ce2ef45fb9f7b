/* Interprets a tree of xml.h without a request.  A function that returns false has noted the error that S3 has for the fault.  Any
 * thread, except for the last function. */
#ifndef DFS_GATEWAY_S3_BASE_XML_READING_H
#define DFS_GATEWAY_S3_BASE_XML_READING_H

#include "gateway/s3/base/xml.h"

struct xml_reading {
    struct arena *arena;
    enum s3_error error; /* S3_SLOW_DOWN: the memory has run out */
    char message[320];
};

/* Notes an error, and returns false. */
bool xml_reject(struct xml_reading *x, enum s3_error error, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* The check of xml_has_only(). */
bool xml_expect(struct xml_reading *x, const struct xml_node *parent, const char *const *names);
/* Responds with the error that was noted, and returns false.  The request's loop. */
bool s3_fail_reading(struct s3_request *r, const struct xml_reading *x);

#endif
