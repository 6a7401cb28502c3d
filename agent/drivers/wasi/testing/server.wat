;; An HTTP server for tests, at the port in PORT of all addresses. The path of a request says what it does:
;;   /                 respond with "hello from a module"
;;   /c/ADDRESS:PORT   send a request there, and pass its response on; or respond with "refused"
;;   /p/URL            let wasmer's own command `wasmer run` fetch a package, and respond with "tried"
;;   /t                trap
(module
  (import "wasi_snapshot_preview1" "environ_get" (func $environ (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_read" (func $fd_read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $fd_write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_close" (func $close (param i32) (result i32)))
  (import "wasix_32v1" "sock_open" (func $sock_open (param i32 i32 i32 i32) (result i32)))
  (import "wasix_32v1" "sock_bind" (func $bind (param i32 i32) (result i32)))
  (import "wasix_32v1" "sock_listen" (func $listen (param i32 i32) (result i32)))
  (import "wasix_32v1" "sock_accept_v2" (func $accept (param i32 i32 i32 i32) (result i32)))
  (import "wasix_32v1" "sock_connect" (func $connect (param i32 i32) (result i32)))
  (import "wasix_32v1" "proc_spawn"
    (func $spawn (param i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32) (result i32)))

  ;; 0: a vector, 8 and 12: results, 16: an address, 64: other results, 256: texts, 1024: pointers,
  ;; 8192: environment variables, 32768: a buffer.
  (memory (export "memory") 2)
  (data (i32.const 256) "HTTP/1.0 200 OK\r\n\r\nhello from a module\00")
  (data (i32.const 320) "HTTP/1.0 200 OK\r\n\r\nrefused\00")
  (data (i32.const 384) "HTTP/1.0 200 OK\r\n\r\ntried\00")
  (data (i32.const 448) "GET / HTTP/1.0\r\nHost: upstream\r\n\r\n\00")
  (data (i32.const 512) "listening\n\00")
  (data (i32.const 576) "/bin/wasmer")
  (global $address i32 (i32.const 16))
  (global $buffer i32 (i32.const 32768))
  ;; After "GET /c/".
  (global $operand i32 (i32.const 32775))
  (global $cursor (mut i32) (i32.const 0))

  ;; Counts the bytes before the first one with the value $end.
  (func $length (param $text i32) (param $end i32) (result i32) (local $n i32)
    (loop $more
      (if (i32.ne (i32.load8_u (i32.add (local.get $text) (local.get $n))) (local.get $end))
        (then (local.set $n (i32.add (local.get $n) (i32.const 1))) (br $more))))
    (local.get $n))

  (func $write (param $fd i32) (param $bytes i32) (param $count i32)
    (i32.store (i32.const 0) (local.get $bytes))
    (i32.store (i32.const 4) (local.get $count))
    (drop (call $fd_write (local.get $fd) (i32.const 0) (i32.const 1) (i32.const 8))))

  (func $print (param $fd i32) (param $text i32)
    (call $write (local.get $fd) (local.get $text) (call $length (local.get $text) (i32.const 0))))

  ;; Returns the number of bytes in the buffer; 0 after an error.
  (func $read (param $fd i32) (result i32)
    (i32.store (i32.const 0) (global.get $buffer))
    (i32.store (i32.const 4) (i32.const 16384))
    (if (call $fd_read (local.get $fd) (i32.const 0) (i32.const 1) (i32.const 8)) (then (return (i32.const 0))))
    (i32.load (i32.const 8)))

  ;; Reads the digits at the cursor, and skips the byte after them.
  (func $number (result i32) (local $value i32) (local $digit i32)
    (loop $more
      (local.set $digit (i32.sub (i32.load8_u (global.get $cursor)) (i32.const 48)))
      (global.set $cursor (i32.add (global.get $cursor) (i32.const 1)))
      (if (i32.lt_u (local.get $digit) (i32.const 10))
        (then (local.set $value (i32.add (i32.mul (local.get $value) (i32.const 10)) (local.get $digit))) (br $more))))
    (local.get $value))

  (func $socket (result i32)
    (if (call $sock_open (i32.const 1) (i32.const 1) (i32.const 6) (i32.const 12)) (then (unreachable)))
    (i32.load (i32.const 12)))

  (func $port (result i32) (local $at i32)
    (drop (call $environ (i32.const 1024) (i32.const 8192)))
    (loop $more
      (global.set $cursor (i32.load offset=1024 (local.get $at)))
      (local.set $at (i32.add (local.get $at) (i32.const 4)))
      ;; "PORT="
      (br_if $more (i64.ne (i64.and (i64.load (global.get $cursor)) (i64.const 0xffffffffff)) (i64.const 0x3d54524f50))))
    (global.set $cursor (i32.add (global.get $cursor) (i32.const 5)))
    (call $number))

  (func $relay (param $client i32) (local $peer i32) (local $count i32)
    (global.set $cursor (global.get $operand))
    (i32.store8 offset=4 (global.get $address) (call $number))
    (i32.store8 offset=5 (global.get $address) (call $number))
    (i32.store8 offset=6 (global.get $address) (call $number))
    (i32.store8 offset=7 (global.get $address) (call $number))
    (i32.store16 offset=2 (global.get $address) (call $number))
    (local.set $peer (call $socket))
    (if (i32.eqz (call $connect (local.get $peer) (global.get $address)))
      (then (call $print (local.get $peer) (i32.const 448)) (local.set $count (call $read (local.get $peer)))))
    (if (i32.eqz (local.get $count)) (then (call $print (local.get $client) (i32.const 320))))
    (loop $more
      (if (local.get $count)
        (then
          (call $write (local.get $client) (global.get $buffer) (local.get $count))
          (local.set $count (call $read (local.get $peer)))
          (br $more))))
    (drop (call $close (local.get $peer))))

  (func $fetch_package (param $client i32) (local $arguments i32)
    (local.set $arguments (i32.sub (global.get $operand) (i32.const 4)))
    ;; "run\n"
    (i32.store (local.get $arguments) (i32.const 0x0a6e7572))
    (drop (call $spawn (i32.const 576) (i32.const 11) (i32.const 0)
      (local.get $arguments) (call $length (local.get $arguments) (i32.const 32)) (i32.const 0) (i32.const 0)
      (i32.const 1) (i32.const 1) (i32.const 1) (i32.const 576) (i32.const 1) (i32.const 64)))
    (call $print (local.get $client) (i32.const 384)))

  (func $respond (param $client i32) (local $letter i32)
    (if (i32.eqz (call $read (local.get $client))) (then (return)))
    (local.set $letter (i32.load8_u offset=5 (global.get $buffer)))
    (if (i32.eq (local.get $letter) (i32.const 99)) (then (return (call $relay (local.get $client)))))
    (if (i32.eq (local.get $letter) (i32.const 112)) (then (return (call $fetch_package (local.get $client)))))
    (if (i32.eq (local.get $letter) (i32.const 116)) (then (unreachable)))
    (call $print (local.get $client) (i32.const 256)))

  (func (export "_start") (local $listener i32) (local $client i32)
    (i32.store8 (global.get $address) (i32.const 1))
    (i32.store16 offset=2 (global.get $address) (call $port))
    (local.set $listener (call $socket))
    (if (call $bind (local.get $listener) (global.get $address)) (then (unreachable)))
    (if (call $listen (local.get $listener) (i32.const 128)) (then (unreachable)))
    (call $print (i32.const 1) (i32.const 512))
    (loop $more
      (br_if $more (call $accept (local.get $listener) (i32.const 0) (i32.const 12) (i32.const 64)))
      (local.set $client (i32.load (i32.const 12)))
      (call $respond (local.get $client))
      (drop (call $close (local.get $client)))
      (br $more))))
