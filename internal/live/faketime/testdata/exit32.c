// A 32-bit program for x86 that needs no C library, and only exits.
void _start(void) { __asm__("int $0x80" : : "a"(1), "b"(0)); }
