/* Notices when the needles of a writer form a stream that should be spread over more volumes.  For large needles it then asks the
 * masters again and again over how many (net/stripe.h).  Without a response the last plan stays.
 * The loop of the writer's client. */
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

/* Small records share one volume, whose primary sends each of them to the peers, so they get half a link.  Spreading them takes
 * more requests, flushes and ranges, which only pays while the links are the limit.  An SSD flushes a record in far less than
 * SMALL_STREAM_SLOW_MS, so the sign of that is a queue of records on SSDs that all take longer.
 *
 * The rule for large needles cannot serve, because bytes alone do not tell slow links from fast ones.  Servers short of CPU
 * time give the same sign as slow links.  They then get up to four times as many records, until a few are fast again. */
#define SMALL_STREAM_WIDTH   4u
#define SMALL_STREAM_SLOW_MS 10u
#define SMALL_STREAM_SUM_MS  200u        /* slow records must take so long together; any other record halves their sum */
#define SMALL_STREAM_HOLD_MS 10000u      /* a writer that pauses keeps its ranges so long */
#define SMALL_STREAM_BYTES   (32u << 10) /* a smaller record that is alone in flight has no queue behind it */

/* Its owner zeroes it. */
struct small_stream {
    uint64_t slow_ms, until_ms;
};

/* Notes a record that the SSDs have stored at at_ms, after took_ms.  is_alone: no other small record is in flight. */
void small_stream_note(struct small_stream *s, uint32_t bytes, bool is_alone, uint64_t took_ms, uint64_t at_ms);
/* Whether there is a stream at that time. */
bool small_stream_is_active(const struct small_stream *s, uint64_t at_ms);
/* How many ranges the writer should use in turn at that time. */
uint32_t small_stream_width(const struct small_stream *s, uint64_t at_ms);

#endif
