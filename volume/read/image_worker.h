/* Pictures are decoded by a process of their own, which is started for one picture and ends with it.
 *
 * Decoders of pictures are where bytes from strangers have broken out of their memory before; here they can open no file and no
 * connection, and take no more memory and time than they were granted (image_sandbox.h).  libgd and what it needs (some fifty
 * libraries) are loaded by this process alone, so a server that scales no pictures pays nothing for them. */
#ifndef DFS_VOLUME_READ_IMAGE_WORKER_H
#define DFS_VOLUME_READ_IMAGE_WORKER_H

#include <stdint.h>

/* dfs image-worker FORMAT WIDTH HEIGHT MODE X1 Y1 X2 Y2 MEMORY: the image is standard input, which must be a file; the new one
 * goes to standard output.  MEMORY, in bytes, covers the process and its result.  The server's own call: no command for people. */
#define IMAGE_WORKER_COMMAND "image-worker"
#define IMAGE_WORKER_ARGS 9

#define IMAGE_SECONDS_MAX 20u /* of processor time */

/* Its exit status. */
enum image_verdict {
    IMAGE_DONE = 0,
    IMAGE_KEEP = 10,    /* it is no larger than wished, or no picture: the stored file is the answer */
    IMAGE_TOO_LARGE,    /* over IMAGE_PIXELS_MAX, or more memory than can be granted */
    IMAGE_BROKEN,       /* it begins like a picture and cannot be decoded */
    IMAGE_NO_LIBRARY,   /* libgd is not installed */
    IMAGE_FAILED,       /* anything else: a crash, a wrong call */
    IMAGE_NO_MEMORY,    /* MEMORY was not enough */
};
/* Or-ed into the exit status of a process that had to decode without its system call filter. */
#define IMAGE_UNCONFINED 0x40

/* argv: the IMAGE_WORKER_ARGS words behind the command.  Returns the exit status. */
int image_worker_main(int argc, char **argv);

#endif
