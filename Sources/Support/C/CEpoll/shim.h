// Headers that Swift's Glibc module omits.
#include <sys/epoll.h>
#include <sys/eventfd.h>
