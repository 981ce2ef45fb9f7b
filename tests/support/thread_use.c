/* Ends the output of a C test that has had only one thread with a line that says so.  tests/omissions.py then leaves out its run
 * under ThreadSanitizer.  A test that forks does not get the line, because its child may start threads. */
#if __has_include(<sys/single_threaded.h>)
#include <pthread.h>
#include <stdio.h>
#include <sys/single_threaded.h>

static bool has_forked;

static void note_fork(void)
{
    has_forked = true;
}

__attribute__((constructor)) static void watch_forks(void)
{
    has_forked = pthread_atfork(note_fork, NULL, NULL) != 0;
}

__attribute__((destructor)) static void report_single_thread(void)
{
    if (__libc_single_threaded && !has_forked)
        puts("# no thread was started");
}
#else
typedef int thread_use_is_unknown; /* an empty file is not C */
#endif
