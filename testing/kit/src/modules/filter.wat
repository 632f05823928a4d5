;; A Proxy-Wasm module (ABI 0.2.1) that shows the backend what it sees. It adds these request headers:
;;
;;   x-version  "v1", which a test may replace in this text
;;   x-config   its configuration
;;   x-root     its root ID
;;   x-env      its first environment variable, as NAME=VALUE
;;
;; It refuses to start with the configuration `false`, and obeys these request headers:
;;
;;   x-trap     crashes
;;   x-move     replaces the path with the header's value
;;   x-call     calls the cluster of that name, and adds x-called: "y" if Envoy allows that, else "n"
(module
  (import "env" "proxy_get_buffer_bytes" (func $get_buffer (param i32 i32 i32 i32 i32) (result i32)))
  (import "env" "proxy_get_property" (func $get_property (param i32 i32 i32 i32) (result i32)))
  (import "env" "proxy_get_header_map_value" (func $get_header (param i32 i32 i32 i32 i32) (result i32)))
  (import "env" "proxy_add_header_map_value" (func $add_header (param i32 i32 i32 i32 i32) (result i32)))
  (import "env" "proxy_replace_header_map_value" (func $set_header (param i32 i32 i32 i32 i32) (result i32)))
  (import "env" "proxy_http_call" (func $http_call (param i32 i32 i32 i32 i32 i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "environ_sizes_get" (func $environ_sizes (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "environ_get" (func $environ (param i32 i32) (result i32)))

  ;; Envoy returns a value's address at 0 and its length at 4. Strings end with the zero that follows them.
  (memory (export "memory") 1)
  (data (i32.const 16) "x-version")
  (data (i32.const 32) "x-config")
  (data (i32.const 48) "x-root")
  (data (i32.const 64) "x-env")
  (data (i32.const 80) "x-trap")
  (data (i32.const 96) "x-move")
  (data (i32.const 112) "x-call")
  (data (i32.const 128) "x-called")
  (data (i32.const 144) ":path")
  (data (i32.const 160) "plugin_root_id")
  (data (i32.const 176) "v1")
  (data (i32.const 192) "yn")
  ;; The headers of a call: their number, the lengths of names and values, and the text.
  (data (i32.const 256) "\03\00\00\00" "\07\00\00\00\03\00\00\00" "\05\00\00\00\01\00\00\00" "\0a\00\00\00\01\00\00\00"
    ":method\00GET\00:path\00/\00:authority\00a\00")
  ;; The configuration is kept at 1024, and the environment at 2048.
  (global $config_length (mut i32) (i32.const 0))

  (func (export "proxy_abi_version_0_2_1"))
  ;; One buffer suffices, since each value is used before the next is requested.
  (func (export "proxy_on_memory_allocate") (param i32) (result i32) (i32.const 8192))
  (func (export "proxy_on_context_create") (param i32 i32))

  (func (export "proxy_on_configure") (param i32) (param $length i32) (result i32)
    (drop (call $get_buffer (i32.const 7) (i32.const 0) (local.get $length) (i32.const 0) (i32.const 4)))
    (memory.copy (i32.const 1024) (i32.load (i32.const 0)) (local.get $length))
    (global.set $config_length (local.get $length))
    (i32.ne (i32.load8_u (i32.const 1024)) (i32.const 0x66 (; f ;))))

  (func $length (param $text i32) (result i32) (local $length i32)
    (loop $next
      (if (i32.load8_u (i32.add (local.get $text) (local.get $length)))
        (then (local.set $length (i32.add (local.get $length) (i32.const 1))) (br $next))))
    (local.get $length))

  (func $add (param $name i32) (param $value i32) (param $length i32)
    (drop (call $add_header (i32.const 0) (local.get $name) (call $length (local.get $name)) (local.get $value) (local.get $length))))

  (func $has (param $name i32) (result i32)
    (i32.eqz (call $get_header (i32.const 0) (local.get $name) (call $length (local.get $name)) (i32.const 0) (i32.const 4))))

  (func $value (result i32 i32) (i32.load (i32.const 0)) (i32.load (i32.const 4)))

  (func (export "proxy_on_request_headers") (param i32 i32 i32) (result i32)
    (if (call $has (i32.const 80)) (then unreachable))
    (call $add (i32.const 16) (i32.const 176) (i32.const 2))
    (call $add (i32.const 32) (i32.const 1024) (global.get $config_length))
    (drop (call $get_property (i32.const 160) (i32.const 14) (i32.const 0) (i32.const 4)))
    (call $add (i32.const 48) (call $value))
    (drop (call $environ_sizes (i32.const 0) (i32.const 4)))
    (if (i32.load (i32.const 0))
      (then
        (drop (call $environ (i32.const 512) (i32.const 2048)))
        (call $add (i32.const 64) (i32.const 2048) (call $length (i32.const 2048)))))
    (if (call $has (i32.const 96))
      (then (drop (call $set_header (i32.const 0) (i32.const 144) (i32.const 5) (call $value)))))
    (if (call $has (i32.const 112))
      (then
        (call $add (i32.const 128)
          (select (i32.const 193) (i32.const 192)
            (call $http_call (call $value) (i32.const 256) (i32.const 61) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0)
              (i32.const 1000) (i32.const 8)))
          (i32.const 1))))
    (i32.const 0)))
