# Tests for the manifests in this directory. `run` and `check` skip this file.
#
#   $ portcullis test examples/route-tests/routes.test.yaml --fail-on-unreached
#   6 cases: 6 passed, 0 failed; 4 of 4 rules reached

portcullisTest: v1
cases:
  - name: the canary gets a tenth of the public traffic
    request: http://shop.localhost/
    expect:
      route: shop
      rule: storefront
      backends: {shop: 90, shop-next: 10}
      protectedBy: []

  - name: testers can choose the canary
    request:
      url: http://shop.localhost/
      headers: {x-preview: "on"}
    expect:
      backend: shop-next:80

  - name: old links still work
    request: http://shop.localhost/catalogue/hats?page=2
    expect:
      redirect: http://shop.localhost/products/hats?page=2
      status: 301

  - name: the admin pages need a password
    request:
      method: POST
      url: http://shop.localhost/admin/users
      headers: {x-preview: "on"}
    expect:
      route: shop
      rule: admin
      protectedBy: staff

  - name: another spelling does not bypass the password
    request: http://shop.localhost/admin%2Fusers
    expect:
      status: 400

  - name: other hosts are not served
    request: http://other.localhost/
    expect:
      status: 404
