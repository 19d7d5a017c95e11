# Generates the source file that holds the files of src/http/page and the chart library.
# Without the library its two files are blank, and the page shows a note in place of the charts.
find_path(DYGRAPHS_DIR dygraph.min.js PATHS /usr/share/javascript/dygraphs /usr/local/share/javascript/dygraphs
  DOC "Directory with dygraph.min.js and dygraph.css" NO_DEFAULT_PATH)
file(GLOB page_files CONFIGURE_DEPENDS src/http/page/*.html src/http/page/*.css src/http/page/*.js)
if(DYGRAPHS_DIR)
  list(APPEND page_files ${DYGRAPHS_DIR}/dygraph.min.js ${DYGRAPHS_DIR}/dygraph.css)
else()
  message(WARNING "The page /ui will have no charts. Install libjs-dygraphs, or set DYGRAPHS_DIR, and run CMake again.")
  set(page_entries "{\"dygraph.min.js\", \" \"}, {\"dygraph.css\", \" \"},\n")
endif()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${page_files})
foreach(page_file ${page_files})
  get_filename_component(page_name ${page_file} NAME)
  file(READ ${page_file} page_text)
  string(APPEND page_entries "{\"${page_name}\", R\"pg_ha_page(${page_text})pg_ha_page\"sv},\n")
endforeach()
configure_file(src/http/page.cpp.in ${generated}/page.cpp @ONLY)
set_source_files_properties(${generated}/page.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
