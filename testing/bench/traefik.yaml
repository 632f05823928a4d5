# Traefik's install configuration. It gets one thread from its CPU affinity. The experimental `fastProxy` is off.
global:
  checkNewVersion: false
  sendAnonymousUsage: false
log:
  level: ERROR
entryPoints:
  bench:
    address: 127.0.0.1:@PORT@
    transport:
      lifeCycle: {graceTimeOut: 1s}
  ready:
    address: 127.0.0.1:@READY_PORT@
    transport:
      lifeCycle: {graceTimeOut: 1s}
ping:
  manualRouting: true
providers:
  file:
    filename: @FOLDER@/traefik-routes.yaml
    watch: false
#if log
accessLog:
  filePath: @FOLDER@/logs/access.log
  bufferingSize: 100
  fields:
    headers:
      names: {Referer: keep, User-Agent: keep}
#end
