/* The worker process, which is started to scale one image and then exits.
 *
 * Image decoders have a history of memory errors on untrusted input. In this process they can open no file or connection, and
 * use no more memory and time than they were granted (image_sandbox.h). Only this process loads libgd and its roughly fifty
 * dependencies, so a server that scales no images pays nothing for them. */
#ifndef DFS_VOLUME_READ_IMAGE_WORKER_H
#define DFS_VOLUME_READ_IMAGE_WORKER_H

#include <stdint.h>

/* The internal command that starts a worker: "dfs image-worker FORMAT WIDTH HEIGHT MODE X1 Y1 X2 Y2 MEMORY" reads the image from
 * standard input, which must be a file, and writes the result to standard output. MEMORY, in bytes, covers the process and
 * result. */
#define IMAGE_WORKER_COMMAND "image-worker"
#define IMAGE_WORKER_ARGS 9

#define IMAGE_SECONDS_MAX 20u /* the limit on a worker's processor time */

/* The worker's exit status. */
enum image_verdict {
    IMAGE_DONE = 0,
    IMAGE_KEEP = 10,  /* the input is no larger than requested, or is not an image: serve the stored file */
    IMAGE_TOO_LARGE,  /* the image has over IMAGE_PIXELS_MAX pixels, or needs more memory than can be granted */
    IMAGE_BROKEN,     /* the input begins like an image, but cannot be decoded */
    IMAGE_NO_LIBRARY, /* libgd is not installed */
    IMAGE_FAILED,     /* anything else, such as a crash or wrong arguments */
    IMAGE_NO_MEMORY,  /* MEMORY was not enough */
};
/* Or-ed into the exit status of a process that had to decode without its system call filter. */
#define IMAGE_UNCONFINED 0x40

/* Runs the worker. argv holds the IMAGE_WORKER_ARGS arguments after the command. Returns the exit status. */
int image_worker_main(int argc, char **argv);

#endif
