/* The one line in which a sequence of calls explains its failure.  Any thread. */
#ifndef DFS_NET_TEXT_ERROR_LINE_H
#define DFS_NET_TEXT_ERROR_LINE_H

#define ERROR_LINE_MAX 1024u

/* Replaces the line, which may be among the arguments, and returns rc. */
int error_line_set(char line[ERROR_LINE_MAX], int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* The same with `why`, or with the text of the DFS_E* code if that is NULL or empty.  With 0, it keeps the line. */
int error_line_take(char line[ERROR_LINE_MAX], int rc, const char *why);

#endif
