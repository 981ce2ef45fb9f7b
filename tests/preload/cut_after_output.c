/* Preloaded into a command: connect() fails for as long as the command's output ends with the text in CUT_AFTER.  Its standard
 * output and standard error must be one file that is open for reading too. */
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static bool output_ends_with(const char *text)
{
    char end[256];
    size_t n = strlen(text);

    fflush(stdout);
    return n <= sizeof end && pread(STDOUT_FILENO, end, n, lseek(STDOUT_FILENO, 0, SEEK_CUR) - (off_t)n) == (ssize_t)n &&
           memcmp(end, text, n) == 0;
}

int connect(int fd, __CONST_SOCKADDR_ARG address, socklen_t length)
{
    typeof(connect) *next = dlsym(RTLD_NEXT, "connect");
    const char *text = getenv("CUT_AFTER");

    if (text != NULL && output_ends_with(text)) {
        errno = ECONNREFUSED;
        return -1;
    }
    return next(fd, address, length);
}
