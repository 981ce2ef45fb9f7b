/* Emits sentences for an operator, one at a time, and formats the numbers in them.  Pure; any thread. */
#ifndef DFS_NET_TEXT_REPORTER_H
#define DFS_NET_TEXT_REPORTER_H

#include <stddef.h>
#include <stdint.h>

#define SENTENCE_MAX 2048u

struct reporter {
    uint64_t now_s;                           /* wall clock */
    void (*say)(void *arg, const char *text); /* the text is borrowed until it returns */
    void *arg;
};

struct phrase {
    char text[80];
};

/* Shortens the text to SENTENCE_MAX, as sentence_trim() does. */
void reportf(const struct reporter *reporter, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Call it after writing sentences into a buffer of `cap` bytes.  If they fill it, and so were probably truncated, it removes the
 * incomplete sentence, clause or command at the end, and writes "[...]" instead. */
void sentence_trim(char *text, size_t cap);
/* As `say`: adds a text to the open array of a struct jsonw. */
void report_to_json(void *jsonw, const char *text);

/* "2026-12-25 00:12:17 UTC"; "3 min"; "since 2026-12-25 00:12:17 UTC (3 min)"; "48.0 MiB". */
struct phrase phrase_time(uint64_t wall_s);
struct phrase phrase_span(uint64_t seconds);
struct phrase phrase_since(const struct reporter *reporter, uint64_t then_s);
struct phrase phrase_bytes(uint64_t bytes);
/* The number with its singular or plural: "1 replica is", "2 replicas are". */
struct phrase phrase_count(uint64_t n, const char *one, const char *many);
/* "48,210"; "48,210 files"; "48,210 blobs". */
struct phrase phrase_number(uint64_t n);
struct phrase phrase_files(uint64_t n);
struct phrase phrase_blobs(uint64_t n);

#endif
