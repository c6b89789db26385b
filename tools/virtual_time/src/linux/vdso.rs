//! Redirects the functions of the vDSO, with which programs read the time without a system call, to the shared clock.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;

use object::read::elf::ElfFile64;
use object::{LittleEndian, Object, ObjectSegment, ObjectSymbol};

use super::clock::{CLOCKS, READING, SECOND, VIRTUAL_CLOCKS};
use super::kernel::Pid;

// Places in the stub. It begins with the address at which its process has the clock.
const ATTACH: u64 = 8;
const CLOCK_GETTIME: u64 = 32;
const GETTIMEOFDAY: u64 = 112;
const TIME: u64 = 176;
const SIZE: usize = 224;

std::arch::global_asm!(
    ".pushsection .rodata.leasehold_vdso_stub, \"a\"",
    ".globl leasehold_vdso_stub",
    ".hidden leasehold_vdso_stub",
    "leasehold_vdso_stub:",
    "2: .quad 0",
    // Attaches the clock, and shows its address to the tracer as the argument of a call that the filter stops.
    ".org 2b + {attach}",
    "   mov eax, {sys_shmat}; syscall",
    "   mov rdi, rax; mov eax, {sys_time}; syscall",
    // clock_gettime(id, timespec). Clocks that are not virtual go to the kernel.
    ".org 2b + {clock_gettime}",
    "3: cmp edi, {clocks}; jae 4f",
    "   mov ecx, {virtual_clocks}; bt ecx, edi; jnc 4f",
    "   mov rcx, [rip + 2b]; mov eax, {reading}; lock xadd [rcx], rax",
    "   mov edi, edi; add rax, [rcx + 8 * rdi + 8]",
    "   xor edx, edx; mov ecx, {second}; div rcx",
    "   mov [rsi], rax; mov [rsi + 8], rdx",
    "   xor eax, eax; ret",
    "4: mov eax, {sys_clock_gettime}; syscall; ret",
    // gettimeofday(timeval, timezone). Either may be null.
    ".org 2b + {gettimeofday}",
    "   test rsi, rsi; jz 5f; mov qword ptr [rsi], 0",
    "5: test rdi, rdi; jz 6f",
    "   mov rsi, rdi; xor edi, edi; call 3b",
    "   mov rax, rdx; xor edx, edx; mov ecx, 1000; div rcx; mov [rsi + 8], rax",
    "6: xor eax, eax; ret",
    // time(result). It may be null.
    ".org 2b + {time}",
    "   push rdi; sub rsp, 16; mov rsi, rsp; xor edi, edi; call 3b",
    "   pop rax; pop rdx; pop rdi",
    "   test rdi, rdi; jz 7f; mov [rdi], rax",
    "7: ret",
    ".org 2b + {size}",
    ".popsection",
    attach = const ATTACH,
    clock_gettime = const CLOCK_GETTIME,
    gettimeofday = const GETTIMEOFDAY,
    time = const TIME,
    size = const SIZE,
    clocks = const CLOCKS,
    virtual_clocks = const VIRTUAL_CLOCKS,
    reading = const READING,
    second = const SECOND,
    sys_shmat = const libc::SYS_shmat,
    sys_time = const libc::SYS_time,
    sys_clock_gettime = const libc::SYS_clock_gettime,
);

// SAFETY: the assembly above defines so many constant bytes.
unsafe extern "C" {
    #[link_name = "leasehold_vdso_stub"]
    safe static STUB: [u8; SIZE];
}

/// A changed vDSO. All 64-bit processes have the same, at different addresses.
pub(super) struct Patch {
    image: Vec<u8>,
}

impl Patch {
    /// Puts the stub behind the vDSO's code, where only debuggers look, and a jump to it into each function.
    pub(super) fn prepare() -> io::Result<Patch> {
        let (start, end) = find(std::process::id() as Pid)?;
        let mut original = vec![0; (end - start) as usize];
        File::open("/proc/self/mem")?.read_exact_at(&mut original, start)?;
        let elf = ElfFile64::<LittleEndian>::parse(&*original)
            .map_err(|error| io::Error::other(error.to_string()))?;
        let stub = (original.len() - SIZE) as u64;
        if elf.segments().any(|segment| segment.address() + segment.size() > stub) {
            return Err(io::Error::other("it has no room for more code"));
        }
        let mut image = original.clone();
        image[stub as usize..].copy_from_slice(&STUB);
        for symbol in elf.dynamic_symbols() {
            let target = match symbol.name() {
                Ok("__vdso_clock_gettime") => CLOCK_GETTIME,
                Ok("__vdso_gettimeofday") => GETTIMEOFDAY,
                Ok("__vdso_time") => TIME,
                _ => continue,
            };
            // A relative jump has five bytes, and counts from its end.
            let [a, b, c, d] = ((stub + target - symbol.address() - 5) as u32).to_le_bytes();
            image[symbol.address() as usize..][..5].copy_from_slice(&[0xe9, a, b, c, d]);
        }
        Ok(Patch { image })
    }

    /// Changes the vDSO of a process that has the clock at this address. Returns where the code is that attaches it.
    pub(super) fn apply(&self, process: Pid, clock: u64) -> io::Result<u64> {
        let (start, end) = find(process)?;
        let stub = end - SIZE as u64;
        let memory = File::options().write(true).open(format!("/proc/{process}/mem"))?;
        memory.write_all_at(&self.image, start)?;
        memory.write_all_at(&clock.to_ne_bytes(), stub)?;
        Ok(stub + ATTACH)
    }
}

/// Where the vDSO of a process starts and ends.
fn find(process: Pid) -> io::Result<(u64, u64)> {
    let maps = fs::read(format!("/proc/{process}/maps"))?;
    let maps = String::from_utf8_lossy(&maps);
    let line = maps.lines().find(|line| line.ends_with(" [vdso]")).unwrap_or_default();
    let mut addresses = line.split(['-', ' ']).map_while(|it| u64::from_str_radix(it, 16).ok());
    addresses.next().zip(addresses.next()).ok_or_else(|| io::Error::other("there is none"))
}
