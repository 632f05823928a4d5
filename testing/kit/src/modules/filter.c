// A dynamic module for Envoy 1.40. It sets the response header x-module to its filter's name and configuration, and rejects
// the filter name "unknown". The filter "terminal" responds with 201.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

typedef struct {
  const char *data;
  size_t length;
} buffer;

enum { RESPONSE_HEADERS = 2, CONTINUE = 0, STOP = 1 };

bool envoy_dynamic_module_callback_http_set_header(void *envoy, int headers, buffer name, buffer value);
void envoy_dynamic_module_callback_http_send_response(void *envoy, unsigned status, void *headers, size_t header_count,
                                                      buffer body, buffer details);

#define ON(event) envoy_dynamic_module_on_http_filter_##event

const char *envoy_dynamic_module_on_program_init() { return "v0.1.0"; }

char *ON(config_new)([[maybe_unused]] void *envoy, buffer name, buffer config) {
  if (name.length == 7 && memcmp(name.data, "unknown", 7) == 0) return nullptr;
  char *text = malloc(name.length + config.length + 2);
  sprintf(text, "%.*s %.*s", (int)name.length, name.data, (int)config.length, config.data);
  return text;
}

void ON(config_destroy)(char *text) { free(text); }

char *ON(new)(char *text, [[maybe_unused]] void *envoy) { return text; }

int ON(request_headers)(void *envoy, char *text, [[maybe_unused]] bool end_of_stream) {
  if (strncmp(text, "terminal ", 9) != 0) return CONTINUE;
  buffer empty = {"", 0};
  envoy_dynamic_module_callback_http_send_response(envoy, 201, nullptr, 0, empty, empty);
  return STOP;
}

int ON(response_headers)(void *envoy, char *text, [[maybe_unused]] bool end_of_stream) {
  buffer name = {"x-module", 8}, value = {text, strlen(text)};
  envoy_dynamic_module_callback_http_set_header(envoy, RESPONSE_HEADERS, name, value);
  return CONTINUE;
}

// Envoy requires these too.
#define IGNORE(event) int ON(event)() { return CONTINUE; }
IGNORE(request_body) IGNORE(request_trailers) IGNORE(response_body) IGNORE(response_trailers)
IGNORE(local_reply) IGNORE(stream_complete) IGNORE(destroy) IGNORE(scheduled) IGNORE(config_scheduled)
IGNORE(http_callout_done) IGNORE(http_stream_headers) IGNORE(http_stream_data) IGNORE(http_stream_trailers)
IGNORE(http_stream_complete) IGNORE(http_stream_reset)
IGNORE(downstream_above_write_buffer_high_watermark) IGNORE(downstream_below_write_buffer_low_watermark)
