#!/bin/sh
# A CGI program that holds its response until the test deletes the file that the query names.
touch "/run/$QUERY_STRING.held"
while [ -e "/run/$QUERY_STRING.held" ]; do
    sleep 1
done
printf 'Content-Length: 9\r\n\r\ncompleted'
