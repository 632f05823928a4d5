# Users and their hashed passwords. Change them with `portcullis site`.
apiVersion: v1
kind: Secret
metadata:
  name: "shop-example-com-users-admin"
type: Opaque
data:
  ".htpasswd": YW5uOiQyYiQxMCREMm56MndDcTBnYVlZNWYzSkVmc1MuT2licm1pdGxYdHRFYUxLbWR4WmF2UEJxRjNMMHBtQwpib2I6JDJiJDEwJE82Zm9yWnVzM1ZtSGVrMkpCamlEQU9RUFZhRHkyMTZzU1hDUFdrR2l4MlFGMHFJSUV3MFoyCg==
