# A complete ELF shared object, which needs no C library. To the supervisor it is only data.

.macro voidstar_each action
.irp function, fuzz_json_data, fuzz_get_random, fuzz_getchar, fuzz_flush, fuzz_set_source_name
    \action \function
.endr
.irp function, init_coverage_module, notify_coverage
    \action \function
.endr
.irp function, __sanitizer_cov_trace_pc, __sanitizer_cov_trace_pc_guard, __sanitizer_cov_trace_pc_guard_init
    \action \function
.endr
.endm

.pushsection .rodata.mettle_ptrace_voidstar, "a"
.balign 16
.globl mettle_ptrace_voidstar
mettle_ptrace_voidstar:
.Lvs_image:
    .byte 0x7f, 'E', 'L', 'F', 2, 1, 1, 0       # 64 bits, little-endian
    .quad 0
    .short 3, 62                                # ET_DYN, EM_X86_64
    .long 1
    .quad 0, .Lvs_segments - .Lvs_image, 0
    .long 0
    .short 64, 56, 4, 64, 0, 0                  # four segments, no sections

.macro voidstar_segment type, flags, start, end, shift, alignment
    .long \type, \flags
    .quad \start - .Lvs_image, \start - .Lvs_image + \shift, \start - .Lvs_image + \shift
    .quad \end - \start, \end - \start, \alignment
.endm
# Some loaders write to the dynamic section, so the file is mapped a second time, one page later.
.Lvs_segments:
    voidstar_segment 1, 5, .Lvs_image, .Lvs_end, 0, 4096            # PT_LOAD, executable
    voidstar_segment 1, 6, .Lvs_image, .Lvs_end, 4096, 4096         # PT_LOAD, writable
    voidstar_segment 2, 6, .Lvs_dynamic, .Lvs_symbols, 4096, 8      # PT_DYNAMIC
    voidstar_segment 0x6474e551, 6, .Lvs_image, .Lvs_image, 0, 16   # PT_GNU_STACK, not executable

.Lvs_dynamic:
    .quad 4, .Lvs_hash - .Lvs_image             # DT_HASH
    .quad 5, .Lvs_names - .Lvs_image            # DT_STRTAB
    .quad 6, .Lvs_symbols - .Lvs_image          # DT_SYMTAB
    .quad 10, .Lvs_names_end - .Lvs_names       # DT_STRSZ
    .quad 11, 24                                # DT_SYMENT
    .quad 14, .Lvs_library - .Lvs_names         # DT_SONAME
    .quad 0, 0

.macro voidstar_symbol function
    .long .Lvs_name_\function - .Lvs_names
    .short 0x12, 1                              # a global function, defined here
    .quad .Lvs_\function - .Lvs_image, 0
.endm
.Lvs_symbols:
    .zero 24
    voidstar_each voidstar_symbol

.Lvs_hash:
    .long 1, 11, 1                              # one bucket, whose chain has all symbols
    .long 0, 2, 3, 4, 5, 6, 7, 8, 9, 10, 0

.macro voidstar_name function
.Lvs_name_\function: .asciz "\function"
.endm
.Lvs_names:   .byte 0
.Lvs_library: .asciz "libvoidstar.so"
    voidstar_each voidstar_name
.Lvs_names_end:

.Lvs_fuzz_json_data:
    mov eax, {report_call}
    syscall
    ret

.Lvs_fuzz_get_random:
    push rax
    mov rdi, rsp
    mov esi, 8
    xor edx, edx
    mov eax, 318                                # SYS_getrandom
    syscall
    pop rax
    ret

.Lvs_fuzz_getchar:
    call .Lvs_fuzz_get_random
    movzx eax, al
    ret

# Nothing is buffered, and coverage is not used. A result of 0 also asks for no further notices of an edge.
.Lvs_fuzz_flush:
.Lvs_fuzz_set_source_name:
.Lvs_init_coverage_module:
.Lvs_notify_coverage:
.Lvs___sanitizer_cov_trace_pc:
.Lvs___sanitizer_cov_trace_pc_guard:
.Lvs___sanitizer_cov_trace_pc_guard_init:
    xor eax, eax
    ret

.org .Lvs_image + {len}
.Lvs_end:
.popsection
