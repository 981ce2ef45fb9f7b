/* Keeps the line of the padding as a constant. */
#include "net/health/probe_padding.h"

#include <pthread.h>
#include <string.h>

#define PREFIX       PEER_PROBE_PADDING_HEADER ": "
#define PREFIX_BYTES (sizeof PREFIX - 1)

static char line[PREFIX_BYTES + PEER_PROBE_PADDING_BYTES + sizeof "\r\n"];

static void fill_line(void)
{
    char *value = stpcpy(line, PREFIX);

    memset(value, 'x', PEER_PROBE_PADDING_BYTES);
    memcpy(value + PEER_PROBE_PADDING_BYTES, "\r\n", sizeof "\r\n");
}

struct bytes probe_padding_line(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, fill_line);
    return bytes_of(line, sizeof line - 1);
}

struct bytes probe_padding_value(void)
{
    return bytes_of(probe_padding_line().p + PREFIX_BYTES, PEER_PROBE_PADDING_BYTES);
}
