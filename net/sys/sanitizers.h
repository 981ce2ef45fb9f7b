/* Whether this build has AddressSanitizer or ThreadSanitizer.  gcc and clang say so in different ways. */
#ifndef DFS_NET_SYS_SANITIZERS_H
#define DFS_NET_SYS_SANITIZERS_H

#ifndef __has_feature
#define __has_feature(x) 0
#endif

#if defined(__SANITIZE_ADDRESS__) || __has_feature(address_sanitizer)
#define HAS_ASAN 1
#else
#define HAS_ASAN 0
#endif

#if defined(__SANITIZE_THREAD__) || __has_feature(thread_sanitizer)
#define HAS_TSAN 1
#else
#define HAS_TSAN 0
#endif

#endif
