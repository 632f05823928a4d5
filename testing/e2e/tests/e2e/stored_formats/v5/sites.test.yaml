portcullisTest: v1
clientAddress: 10.1.2.3
cases:
  - request: https://shop.example.com:8443/
    expect: {backend: shop-example-com, protectedBy: shop-example-com-access}
  - request: https://shop.example.com:8443/api/orders
    expect: {backend: shop-example-com-api, backendPath: /orders}
  - request: {url: "https://shop.example.com:8443/", clientAddress: 192.0.2.1}
    expect: {status: 403}
  - request: {url: "https://shop.example.com:8443/", clientAddress: 127.0.0.1, headers: {x-forwarded-for: 10.1.2.3}}
    expect: {backend: shop-example-com}
  - request: {url: "https://shop.example.com:8443/", clientAddress: 192.0.2.1, headers: {x-forwarded-for: 10.1.2.3}}
    expect: {status: 403}
  - request: {url: "https://shop.example.com:8443/", method: POST, headers: {content-length: "10000001"}}
    expect: {status: 413}
  - request: https://shop.example.com:8443/ADMIN/users
    expect: {protectedBy: [shop-example-com-password-admin, shop-example-com-access]}
  - request: https://www.shop.example.com:8443/a
    expect: {redirect: "https://shop.example.com:8443/a"}
  - request: http://shop.example.com:8080/a
    expect: {redirect: "https://shop.example.com:8443/a"}
  - request: https://wiki.example.com:8443/
    expect: {backend: wiki-example-com, protectedBy: wiki-example-com-access}
  - request: https://mail.example.org:8443/
    expect: {backend: mail-example-org, protectedBy: mail-example-org-access}
  - request: https://files.example.org:8443/
    expect: {status: 503}
  - request: https://nas.example.net:8443/
    expect: {backend: nas-example-net, protectedBy: nas-example-net-access}
  - request: https://blog.example.org:8443/
    expect: {backend: blog-example-org, protectedBy: []}
  - request: https://app.localhost:8443/
    expect: {backend: app-localhost, protectedBy: []}
