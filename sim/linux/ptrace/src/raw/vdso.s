# The guests' vDSO: a complete ELF shared object in one page. To the supervisor it is only data.

.pushsection .rodata.mettle_ptrace_vdso, "a"
.balign 16
.globl mettle_ptrace_vdso
mettle_ptrace_vdso:
.Limage:
    .byte 0x7f, 'E', 'L', 'F', 2, 1, 1, 0       # 64 bits, little-endian
    .quad 0
    .short 3, 62                                # ET_DYN, EM_X86_64
    .long 1
    .quad 0, .Lsegments - .Limage, 0
    .long 0
    .short 64, 56, 2, 64, 0, 0                  # two segments, no sections

.macro vdso_segment type, flags, start, end, alignment
    .long \type, \flags
    .quad \start - .Limage, \start - .Limage, \start - .Limage
    .quad \end - \start, \end - \start, \alignment
.endm
.Lsegments:
    vdso_segment 1, 5, .Limage, .Lend, 4096     # PT_LOAD, readable and executable
    vdso_segment 2, 4, .Ldynamic, .Lsymbols, 8  # PT_DYNAMIC, readable

.Ldynamic:
    .quad 4, .Lhash - .Limage                   # DT_HASH
    .quad 5, .Lnames - .Limage                  # DT_STRTAB
    .quad 6, .Lsymbols - .Limage                # DT_SYMTAB
    .quad 10, .Lnames_end - .Lnames             # DT_STRSZ
    .quad 11, 24                                # DT_SYMENT
    .quad 14, .Lname_library - .Lnames          # DT_SONAME
    .quad 0x6ffffff0, .Lversion_of - .Limage    # DT_VERSYM
    .quad 0x6ffffffc, .Lversions - .Limage      # DT_VERDEF
    .quad 0x6ffffffd, 2                         # DT_VERDEFNUM
    .quad 0, 0

.Lsymbols:
    .zero 24
.irp function, clock_gettime, gettimeofday, time
    .long .Lname_\function - .Lnames
    .short 0x12, 1                              # a global function, defined here
    .quad .L\function - .Limage, 0
.endr

.Lhash:
    .long 1, 4, 1                               # one bucket, whose chain has all symbols
    .long 0, 2, 3, 0

.Lversion_of:
    .short 0, 2, 2, 2
.Lversions:                                     # each has the ELF hash of its name
    .short 1, 1, 1, 1
    .long 0x0deebfa1, 20, 28, .Lname_library - .Lnames, 0
    .short 1, 0, 2, 1
    .long 0x03ae75f6, 20, 0, .Lname_version - .Lnames, 0

.Lnames:              .byte 0
.Lname_library:       .asciz "linux-vdso.so.1"
.Lname_version:       .asciz "LINUX_2.6"
.Lname_clock_gettime: .asciz "__vdso_clock_gettime"
.Lname_gettimeofday:  .asciz "__vdso_gettimeofday"
.Lname_time:          .asciz "__vdso_time"
.Lnames_end:

.Lask_for_reads:
    mov eax, {budget_call}
    syscall
# Reads the clock at offset r9. Returns seconds in rax, and nanoseconds in rdx.
.Lread:
    movabs r8, {clock}
    cmp qword ptr [r8 + {reads}], 0
    je .Lask_for_reads
    dec qword ptr [r8 + {reads}]
    mov rax, [r8 + {step}]
    add [r8 + {monotonic}], rax
    add [r8 + {wall}], rax
    mov rax, [r8 + r9]
    xor edx, edx
    mov ecx, 1000000000
    div rcx
    ret

.Lclock_gettime:
    mov r9d, {wall}
.irp id, 0, 5                                   # REALTIME and its COARSE form
    cmp edi, \id
    je 2f
.endr
    mov r9d, {monotonic}
.irp id, 1, 4, 6                                # MONOTONIC, and its RAW and COARSE forms
    cmp edi, \id
    je 2f
.endr
    mov eax, 228                                # SYS_clock_gettime
    syscall
    ret
2:  call .Lread
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret

.Lgettimeofday:
    mov r9d, {wall}
    call .Lread
    test rdi, rdi
    jz 2f
    mov [rdi], rax
    mov eax, edx
    xor edx, edx
    mov ecx, 1000
    div ecx
    mov [rdi + 8], rax
2:  xor eax, eax
    test rsi, rsi
    jz 3f
    mov [rsi], rax                              # UTC
3:  ret

.Ltime:
    mov r9d, {wall}
    call .Lread
    test rdi, rdi
    jz 2f
    mov [rdi], rax
2:  ret

.org .Limage + {stub}
    syscall
    int3

# Looks for an answer to the `syscall` at rcx. Like that, it changes only rax, rcx and r11.
.org .Limage + {look_up}
    mov r11, rsp
    movabs rsp, {clock} + {scratch}
    pushfq
.irp register, rcx, r8, r10, rdx, rsi, rdi, rax
    push \register
.endr
    movabs r8, {clock}
    cmp qword ptr [r8 + {calls}], 0
    je .Lleave
    mov r10, [r8 + {count}]
    lea rdx, [r8 + {slots} - {slot_size}]
.Lnext_slot:
    add rdx, {slot_size}
    dec r10
    js .Lleave
    xor ecx, ecx
2:  mov rax, [rsp + rcx]                        # the number, and then each argument
    cmp rax, [rdx + 2 * rcx]
    jb .Lnext_slot
    cmp rax, [rdx + 2 * rcx + 8]
    ja .Lnext_slot
    add ecx, 8
    cmp ecx, 48
    jb 2b
    mov eax, [rdx + {uses}]
    cmp eax, [rdx + {uses_max}]
    jae .Lnext_slot
    mov rdi, rsi
    mov esi, [rdx + {start}]
    add rsi, r8
    mov ecx, [rdx + {len}]
    cld
    jmp .Lcopy
.org .Limage + {copy}
.Lcopy:
    rep movsb
    inc dword ptr [rdx + {uses}]
    dec qword ptr [r8 + {calls}]
    mov rax, [rdx + {result}]
    mov [rsp], rax
    add qword ptr [rsp + 48], 2                 # skips the `syscall`
    jmp .Lleave
.org .Limage + {miss}
.Lleave:
.irp register, rax, rdi, rsi, rdx, r10, r8, rcx
    pop \register
.endr
    popfq
    mov rsp, r11
    jmp rcx

# Exchanges the vector registers in the mask edx:eax, and continues a thread.
.org .Limage + {switch}
    xsave64 [rip + .Limage - {shared_len} + {outgoing}]
    xrstor64 [rip + .Limage - {shared_len} + {incoming}]
    mov rax, [rip + .Limage - {shared_len} + {resumed}]
    mov rdx, [rip + .Limage - {shared_len} + {resumed} + 8]
    jmp qword ptr [rip + .Limage - {shared_len} + {resumed} + 16]

.org .Limage + 4096
.Lend:
.popsection
