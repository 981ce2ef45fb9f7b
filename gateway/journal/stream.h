/* Notices when the large needles of a writer form a stream, and then asks the masters again and again over how many
 * volumes to spread it (net/stripe.h).  Without a response the last plan stays.  The loop of the writer's client. */
#ifndef DFS_GATEWAY_JOURNAL_STREAM_H
#define DFS_GATEWAY_JOURNAL_STREAM_H

#include "gateway/journal/writer.h"

#define STREAM_BYTES  (8u << 20) /* so much makes a stream, */
#define STREAM_GAP_MS 20000u     /* unless there is such a pause between two needles */

/* Its owner zeroes it, and sets the first two. */
struct write_stream {
    struct writer *writer;
    void (*planned)(struct write_stream *s); /* a request has ended, and writer->plan may have changed */

    bool is_asking;

    /* private */
    uint64_t bytes, written_ms, next_request_ms, next_count_ms;
    struct writer_assign request;
};

/* Notes a large needle.  Never calls planned(). */
void write_stream_note(struct write_stream *s, uint64_t bytes);
/* Notes that so many bytes have begun to arrive, and will become large needles.  Never calls planned(). */
void write_stream_expect(struct write_stream *s, uint64_t bytes);
/* Whether there is a stream now. */
bool write_stream_is_active(const struct write_stream *s);
/* How many grants or ranges the writer should use in turn.  That is `usual` or more. */
uint32_t write_stream_width(const struct write_stream *s, uint32_t usual);
/* Ends a request without planned(). */
void write_stream_stop(struct write_stream *s);

#endif
