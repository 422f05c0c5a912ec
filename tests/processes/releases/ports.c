/* Moves the ports of a playground with three nodes to the six ports from FIRST_PORT on, unknown to the process. */
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static const int USUAL[6] = {7400, 7401, 7402, 8000, 8001, 8002};

static int moved(int index) { return atoi(getenv("FIRST_PORT")) + index; }

static int call_moved(long call, int socket, const struct sockaddr *address, socklen_t length) {
    if (address->sa_family != AF_INET) return syscall(call, socket, address, length);
    struct sockaddr_in real = *(const struct sockaddr_in *)address;
    for (int index = 0; index < 6; index++) {
        if (real.sin_port == htons(USUAL[index])) real.sin_port = htons(moved(index));
    }
    return syscall(call, socket, &real, sizeof real);
}

int bind(int socket, const struct sockaddr *address, socklen_t length) {
    return call_moved(SYS_bind, socket, address, length);
}

int connect(int socket, const struct sockaddr *address, socklen_t length) {
    return call_moved(SYS_connect, socket, address, length);
}

int getsockname(int socket, struct sockaddr *address, socklen_t *length) {
    int result = syscall(SYS_getsockname, socket, address, length);
    if (result != 0 || address->sa_family != AF_INET) return result;
    struct sockaddr_in *shown = (struct sockaddr_in *)address;
    for (int index = 0; index < 6; index++) {
        if (shown->sin_port == htons(moved(index))) shown->sin_port = htons(USUAL[index]);
    }
    return 0;
}
