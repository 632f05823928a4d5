# An endpoint that is replaced. The previous one keeps serving, as a terminating pod does.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: endpoints, labels: {kubernetes.io/service-name: endpoints}}
addressType: IPv4
endpoints: [{addresses: [@ENDPOINT@]}]
ports: [{port: 8000}]
