/* Pictures are decoded by a process of their own, which is started for one picture and ends with it.
 *
 * Decoders of pictures are where bytes from strangers have broken out of their memory before; here they can open no file and no
 * connection, and take no more memory and time than the limits below.  libgd and what it needs (some fifty libraries) are loaded by
 * this process alone, so a server that scales no pictures pays nothing for them. */
#ifndef DFS_VOLUME_READ_IMAGE_WORKER_H
#define DFS_VOLUME_READ_IMAGE_WORKER_H

#include <stdint.h>

/* dfs image-worker FORMAT WIDTH HEIGHT MODE X1 Y1 X2 Y2: the picture is standard input, which must be a file; the new one goes to
 * standard output.  The server's own call: no command for people. */
#define IMAGE_WORKER_COMMAND "image-worker"
#define IMAGE_WORKER_ARGS 8

#define IMAGE_PIXELS_MAX (64u << 20)       /* of source and result: 8192 x 8192, more than a camera of "50 megapixels" makes */
#define IMAGE_BYTES_MAX (64u << 20)       /* of either file */
#define IMAGE_MEMORY_MAX (1024u << 20)    /* address space */
#define IMAGE_SECONDS_MAX 20u             /* of processor time */

/* Its exit status. */
enum image_verdict {
    IMAGE_DONE = 0,
    IMAGE_KEEP = 10,    /* it is no larger than wished, or no picture: the stored file is the answer */
    IMAGE_TOO_LARGE,    /* over IMAGE_PIXELS_MAX */
    IMAGE_BROKEN,       /* it begins like a picture and cannot be decoded */
    IMAGE_NO_LIBRARY,   /* libgd is not installed */
    IMAGE_FAILED,       /* anything else: memory, a wrong call */
};

/* argv: the IMAGE_WORKER_ARGS words behind the command.  Returns the exit status. */
int image_worker_main(int argc, char **argv);

#endif
