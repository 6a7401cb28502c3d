;; A WASI module for tests. Its arguments are steps, each a letter with its operands:
;;   o TEXT, e TEXT   print a line to standard output, or to standard error
;;   v                print the variables
;;   r PATH           print the file
;;   w PATH           write "written" to the file
;;   d PATH           delete the file
;;   l TARGET PATH    create a symbolic link
;;   h TARGET PATH    create a hard link
;;   n                connect to port 22 of the loopback address
;;   f PATH           wait until the file exists
;;   b                stay busy
;;   t                trap
;;   x DIGIT          exit with this code
;; Steps on files and the network print "LETTER OPERAND: ok" or "LETTER OPERAND: refused". Paths start at the root of the module.
(module
  (import "wasi_snapshot_preview1" "args_get" (func $args (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "environ_get" (func $environ (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_read" (func $fd_read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $fd_write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_close" (func $fd_close (param i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_open" (func $path_open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_unlink_file" (func $unlink (param i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_symlink" (func $symlink (param i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_link" (func $link (param i32 i32 i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  ;; WASI has no sockets of its own; these are an extension of wasmer.
  (import "wasix_32v1" "sock_open" (func $sock_open (param i32 i32 i32 i32) (result i32)))
  (import "wasix_32v1" "sock_connect" (func $sock_connect (param i32 i32) (result i32)))

  ;; 0: a vector, 8 and 12: results, 16: texts, 1024: pointers, 16384: arguments, 32768: a buffer.
  (memory (export "memory") 4)
  (data (i32.const 16) "\n\00")
  (data (i32.const 20) " \00")
  (data (i32.const 24) ": ok\n\00")
  (data (i32.const 32) ": refused\n\00")
  (data (i32.const 48) "written\n\00")
  (data (i32.const 64) "\01\00\16\00\7f\00\00\01")
  (global $root i32 (i32.const 3))
  (global $next (mut i32) (i32.const 1028))

  (func $length (param $text i32) (result i32) (local $n i32)
    (loop $more
      (if (i32.load8_u (i32.add (local.get $text) (local.get $n)))
        (then (local.set $n (i32.add (local.get $n) (i32.const 1))) (br $more))))
    (local.get $n))

  (func $print (param $fd i32) (param $text i32) (result i32)
    (i32.store (i32.const 0) (local.get $text))
    (i32.store (i32.const 4) (call $length (local.get $text)))
    (call $fd_write (local.get $fd) (i32.const 0) (i32.const 1) (i32.const 8)))

  (func $line (param $fd i32) (param $text i32)
    (drop (call $print (local.get $fd) (local.get $text)))
    (drop (call $print (local.get $fd) (i32.const 16))))

  (func $report (param $step i32) (param $operand i32) (param $error i32)
    (drop (call $print (i32.const 1) (local.get $step)))
    (drop (call $print (i32.const 1) (i32.const 20)))
    (drop (call $print (i32.const 1) (local.get $operand)))
    (drop (call $print (i32.const 1) (select (i32.const 32) (i32.const 24) (local.get $error)))))

  (func $take (result i32)
    (i32.load (global.get $next))
    (global.set $next (i32.add (global.get $next) (i32.const 4))))

  ;; Follows links. The descriptor is at 12.
  (func $open (param $path i32) (param $flags i32) (param $rights i64) (result i32)
    (call $path_open (global.get $root) (i32.const 1) (local.get $path) (call $length (local.get $path))
      (local.get $flags) (local.get $rights) (local.get $rights) (i32.const 0) (i32.const 12)))

  (func $read (param $path i32) (result i32)
    (if (call $open (local.get $path) (i32.const 0) (i64.const 2)) (then (return (i32.const 1))))
    (i32.store (i32.const 0) (i32.const 32768))
    (i32.store (i32.const 4) (i32.const 4096))
    (if (call $fd_read (i32.load (i32.const 12)) (i32.const 0) (i32.const 1) (i32.const 8)) (then (return (i32.const 1))))
    (i32.store8 offset=32768 (i32.load (i32.const 8)) (i32.const 0))
    (call $print (i32.const 1) (i32.const 32768)))

  (func $write (param $path i32) (result i32)
    (if (call $open (local.get $path) (i32.const 9) (i64.const 64)) (then (return (i32.const 1))))
    (i32.or (call $print (i32.load (i32.const 12)) (i32.const 48)) (call $fd_close (i32.load (i32.const 12)))))

  (func $variables (local $at i32)
    (drop (call $environ (i32.const 8192) (i32.const 32768)))
    (loop $more
      (if (i32.load offset=8192 (local.get $at))
        (then
          (call $line (i32.const 1) (i32.load offset=8192 (local.get $at)))
          (local.set $at (i32.add (local.get $at) (i32.const 4)))
          (br $more)))))

  (func $connect (result i32)
    (if (call $sock_open (i32.const 1) (i32.const 1) (i32.const 6) (i32.const 12)) (then (return (i32.const 1))))
    (call $sock_connect (i32.load (i32.const 12)) (i32.const 64)))

  (func $step (param $step i32) (local $letter i32) (local $one i32) (local $two i32)
    (local.set $letter (i32.load8_u (local.get $step)))
    (if (i32.eq (local.get $letter) (i32.const 118)) (then (return (call $variables))))
    (if (i32.eq (local.get $letter) (i32.const 110)) (then (return (call $report (local.get $step) (i32.const 17) (call $connect)))))
    (if (i32.eq (local.get $letter) (i32.const 98)) (then (loop $busy (br $busy))))
    (if (i32.eq (local.get $letter) (i32.const 116)) (then (unreachable)))
    (local.set $one (call $take))
    (if (i32.eq (local.get $letter) (i32.const 111)) (then (return (call $line (i32.const 1) (local.get $one)))))
    (if (i32.eq (local.get $letter) (i32.const 101)) (then (return (call $line (i32.const 2) (local.get $one)))))
    (if (i32.eq (local.get $letter) (i32.const 120)) (then (call $exit (i32.sub (i32.load8_u (local.get $one)) (i32.const 48)))))
    (if (i32.eq (local.get $letter) (i32.const 102))
      (then (loop $missing (br_if $missing (call $open (local.get $one) (i32.const 0) (i64.const 2)))) (return)))
    (if (i32.eq (local.get $letter) (i32.const 114)) (then (return (call $report (local.get $step) (local.get $one) (call $read (local.get $one))))))
    (if (i32.eq (local.get $letter) (i32.const 119)) (then (return (call $report (local.get $step) (local.get $one) (call $write (local.get $one))))))
    (if (i32.eq (local.get $letter) (i32.const 100))
      (then (return (call $report (local.get $step) (local.get $one) (call $unlink (global.get $root) (local.get $one) (call $length (local.get $one)))))))
    (local.set $two (call $take))
    (call $report (local.get $step) (local.get $two)
      (if (result i32) (i32.eq (local.get $letter) (i32.const 108))
        (then (call $symlink (local.get $one) (call $length (local.get $one)) (global.get $root) (local.get $two) (call $length (local.get $two))))
        (else (call $link (global.get $root) (i32.const 1) (local.get $one) (call $length (local.get $one))
          (global.get $root) (local.get $two) (call $length (local.get $two)))))))

  (func (export "_start")
    (drop (call $args (i32.const 1024) (i32.const 16384)))
    (loop $more
      (if (i32.load (global.get $next)) (then (call $step (call $take)) (br $more))))))
